"""Finds the cluster of a pod or StatefulSet by name alone, because the pod or StatefulSet may no longer exist."""

from __future__ import annotations

import re
from collections.abc import Iterable

from steps.kube.client import Object
from steps.kube.pods import name_of
from steps.mysql.innodbcluster import SCRATCH_LABEL

INCIDENTS_LABEL = "tiphys.dev/incidents"
"""If this label of an InnoDBCluster is "on", a failed server or an unexpected new primary starts a report."""


def cluster_of(clusters: Iterable[Object], pod: str, statefulset: str = "") -> Object | None:
    """Return the InnoDBCluster that owns a pod, or else the one that owns a StatefulSet, or None.

    The pod db-1 belongs to the cluster db, and the pod db-1-0 to the cluster db-1. An alert about a StatefulSet can
    have the exporter's pod in its `pod` label, so the StatefulSet is also tried if `pod` is set.
    """
    by_name = {name_of(cluster): cluster for cluster in clusters}
    by_statefulset = {
        f"{name}-{replicas.get('name')}": cluster
        for name, cluster in by_name.items()
        for replicas in cluster["spec"].get("readReplicas") or []
    } | by_name
    if (server := re.fullmatch(r"(.+)-[0-9]+", pod)) and server[1] in by_statefulset:
        return by_statefulset[server[1]]
    if (router := re.fullmatch(r"(.+)-router-[a-z0-9]{1,10}-[a-z0-9]{5}", pod)) and router[1] in by_name:
        return by_name[router[1]]
    return by_statefulset.get(statefulset)


def why_excluded(cluster: Object) -> str:
    """Return the reason why no event may start a run for a cluster, or an empty string."""
    if cluster["metadata"].get("deletionTimestamp"):
        return "the cluster is being deleted"
    if SCRATCH_LABEL in (cluster["metadata"].get("labels") or {}):
        return "it is the scratch cluster of a verification"
    return ""
