"""Checks that every member has every acknowledged write, and then removes the drill's test rows."""

from pathlib import Path

from steps.clients.s3 import run_folder
from steps.cluster.locks import cluster_lock
from steps.cluster.model import client
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.operations.restarts.soundness import warn_of_unsound_members
from steps.cluster.state import ledger
from steps.cluster.state.primary import primary_session
from steps.core.errors import StepError
from steps.core.log import log
from steps.drills.measurement import Measurement
from steps.drills.workload import verification

FILE = "verification.json"


def write_verification(measured: Measurement, folder: Path, *, keep_ledger: bool) -> Path:
    """Verify a drill's writes on every member, save the result in `folder`, and return the file's path."""
    path = folder / FILE
    cluster = ClusterHandle(client.connect(measured.namespace), measured.cluster)
    uploaded = run_folder.download(FILE)
    # Other people may be able to write to the bucket, so its file counts only if nothing is left to verify.
    if uploaded is not None and not _has_rows(cluster, measured.run):
        path.write_bytes(uploaded)
    else:
        verification.save(verification.verify(cluster.kube, measured, keep_ledger=keep_ledger), path)
    warn_of_unsound_members(cluster)
    return path


def _has_rows(cluster: ClusterHandle, run: str) -> bool:
    with primary_session(cluster) as primary:
        return ledger.exists(primary) and bool(ledger.ids(primary, run))


def remove_verified_rows(measured: Measurement, result: Path) -> None:
    """Remove the test rows of a drill that has passed. If that fails, `reap` removes them later.

    The verification's `result` is uploaded first. Without it, a retry of this step would report every write as lost.
    """
    cluster = ClusterHandle(client.connect(measured.namespace), measured.cluster)
    try:
        lock = cluster_lock.read_annotation(cluster.read())
        if lock is not None and lock.workflow != measured.run:
            return  # That run may be writing to the same table.
        run_folder.upload(result)
        with primary_session(cluster) as primary:
            log("ledger-cleared", cluster=cluster.name, runs=ledger.clear_all(primary, [measured.run]))
    except StepError as error:
        log("ledger-not-cleared", cluster=cluster.name, why=str(error))
