"""Finds the CPU architectures on which a new cluster could run, with or without permission to list nodes."""

from __future__ import annotations

import platform

from steps.backups.physical.seeding.requirements import ARCHITECTURE_LABEL, architecture
from steps.cluster.client import Kube
from steps.cluster.spec.source import lookup


def node_architectures(kube: Kube) -> set[str]:
    """Return the nodes' CPU architectures, or this pod's architecture if the nodes cannot be read."""
    found: set[str] = set()
    if kube.may("list", "nodes"):
        found = {lookup(node, "metadata", "labels", ARCHITECTURE_LABEL) or "" for node in kube.all("nodes")}
    return found - {""} or {architecture(platform.machine())}
