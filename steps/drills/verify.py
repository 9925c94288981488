"""Checks that every member has every acknowledged write."""

from pathlib import Path

from steps.cluster.model import client
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.operations.restarts.soundness import warn_of_unsound_members
from steps.drills.measurement import Measurement
from steps.drills.workload import verification

FILE = "verification.json"


def write_verification(measured: Measurement, folder: Path, *, keep_ledger: bool) -> Path:
    """Verify a drill's writes on every member, save the result in `folder`, and return the file's path."""
    path = folder / FILE
    kube = client.connect(measured.namespace)
    verification.save(verification.verify(kube, measured, keep_ledger=keep_ledger), path)
    warn_of_unsound_members(ClusterHandle(kube, measured.cluster))
    return path
