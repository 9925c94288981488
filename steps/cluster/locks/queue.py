"""Lets a queued run wait for the rollback of the run before it.

A run that can wait for approval releases its Argo mutex before its exit handler starts. The next run then has the
mutex while the cluster is still locked. The exit handler does not queue for the mutex, so that nothing delays it.
"""

import os
from collections.abc import Collection
from contextlib import suppress
from datetime import UTC, datetime

from steps.clients.kube.workflows import is_over, phase_of
from steps.cluster.locks.cluster_lock import is_stale
from steps.cluster.locks.record import ClusterLock, read_annotation
from steps.cluster.model import client
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.resource import Cluster
from steps.core.errors import StepError
from steps.core.log import log
from steps.core.polling import poll
from steps.core.runbook import Declaration, lock_owner

POLL_SECONDS = 2.0


def wait_for_rollback(namespace: str, cluster: str, mutexes: Collection[str]) -> None:
    """Wait while the cluster is locked by a run that has released one of `mutexes` and is still rolling back.

    The wait ends after that runbook's `rollback_seconds`, or at an error. The step then makes its own checks.
    """
    with suppress(StepError):
        handle = ClusterHandle(client.connect(namespace), cluster)
        lock = _lock_of_active_run(handle)
        if lock is None:
            return
        owner = lock_owner(lock.operation) or Declaration(name=lock.operation)
        if owner.lock.run not in mutexes:
            return
        log("rollback-awaited", cluster=cluster, run=lock.workflow, limit_seconds=owner.rollback_seconds)
        for _ in poll(owner.rollback_seconds, interval=POLL_SECONDS):
            if _lock_of_active_run(handle) is None:
                return


def unfinished_rollback(kube: Kube, cluster: Cluster, workflow: str) -> ClusterLock | None:
    """Return another run's lock if only its rollback remains. A cure stores it in its own lock, as `SUSPENDED`."""
    lock = read_annotation(cluster)
    if lock is None or lock.workflow in ("", workflow):
        return None
    holder = kube.find("workflows", lock.workflow)
    phases = {lock.workflow: phase_of(holder)} if holder else {}
    return lock if lock.waiting_for or is_stale(lock, phases, datetime.now(UTC)) else None


def _lock_of_active_run(cluster: ClusterHandle) -> ClusterLock | None:
    """Return the cluster lock if another workflow holds it and can still release it by itself."""
    lock = read_annotation(cluster.read())
    if lock is None or lock.workflow in ("", os.environ.get("TIPHYS_WORKFLOW")):
        return None
    if lock.waiting_for:
        return None  # That rollback waits for a member, which the queued run may be about to rebuild.
    holder = cluster.kube.find("workflows", lock.workflow)
    if holder is None or is_over(holder):
        return None
    return lock
