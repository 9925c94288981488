"""The cluster lock, which allows one drill or runbook at a time and stores the state for a rollback.

The lock is an annotation on the InnoDBCluster plus an entry in the journal (:mod:`steps.cluster.locks.journal`). A run
acquires it before its first change. Both parts outlive the workflow, so `drill-undo` and `reap` can use them to roll
back. Runbooks normally use :func:`steps.cluster.locks.hold.hold_lock` instead of calling this module.
"""

import json
from collections.abc import Mapping
from contextlib import suppress
from datetime import UTC, datetime, timedelta

from steps.clients.kube.errors import NotFound
from steps.clients.kube.retry import retry_on_conflict
from steps.clients.kube.workflows import OVER
from steps.cluster.locks import journal, multi_primary
from steps.cluster.locks.history import HISTORY_ANNOTATION
from steps.cluster.locks.record import ANNOTATION, SEEN_PRIMARY, ClusterLock, from_values, held_message, read_annotation
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.resource import Cluster
from steps.core.errors import Refused, StepError
from steps.core.log import log

__all__ = [
    "ANNOTATION",
    "ClusterLock",
    "acquire",
    "from_values",
    "is_stale",
    "locked_message",
    "now",
    "read",
    "read_annotation",
    "release",
    "try_to_release",
]


def read(cluster: Cluster) -> ClusterLock | None:
    """Return the lock of an InnoDBCluster, or None if it is not locked. Multi-primary mode counts as a lock."""
    if (lock := read_annotation(cluster)) is not None:
        return lock
    note = multi_primary.read(cluster)
    return None if note is None else ClusterLock(note.workflow, multi_primary.NAME, note.since, expires=note.expires)


def acquire(cluster: ClusterHandle, lock: ClusterLock) -> None:
    """Lock a cluster by writing an entry to the lock journal and then annotating the InnoDBCluster.

    A workflow that already holds the lock can call this again to update it. Another run's lock is replaced only if
    `lock` stores it as its `suspended` lock.

    Raises:
        Refused: Another run holds the lock.
        BadParameters: The journal ConfigMap does not exist.
        Conflict: The InnoDBCluster was modified concurrently. The call can be retried.
    """
    resource = cluster.read()
    holder = read(resource)
    if holder is not None and holder.workflow != lock.workflow and holder != lock.suspended:
        raise Refused(locked_message(cluster.name, holder, cluster.namespace))
    journal.add(cluster, lock)
    annotations: dict[str, str | None] = {ANNOTATION: _annotation(lock)}
    if SEEN_PRIMARY in resource.annotations:
        # The health check records the primary in the annotation `SEEN_PRIMARY` to detect failovers.
        # Clear the recorded primary, so that a deliberate switch by this run is not mistaken for a failover.
        annotations[SEEN_PRIMARY] = None
    # The patch is conditional on the resourceVersion, so only one of two concurrent runs gets the lock.
    try:
        cluster.patch(
            {"metadata": {"annotations": annotations}},
            resource_version=resource.resource_version,
        )
    except StepError:
        journal.remove(cluster.kube, lock.workflow)
        raise
    if holder is not None and holder.workflow != lock.workflow:
        journal.remove(cluster.kube, holder.workflow)


def _annotation(lock: ClusterLock) -> str:
    return json.dumps({key: value for key, value in lock.stored().items() if value or key == "before"}, sort_keys=True)


def release(cluster: ClusterHandle, workflow: str) -> None:
    """Release a workflow's cluster lock, if the workflow holds one. A lock that it took over is restored.

    The journal entry is removed before the annotation, because the annotation is what keeps other runs from starting.

    Raises:
        Temporary: Every attempt conflicted with a concurrent update.
    """
    journal.remove(cluster.kube, workflow)

    def change() -> None:
        resource = cluster.find()
        lock = None if resource is None else read_annotation(resource)
        if resource is None or lock is None or lock.workflow != workflow:
            return
        restored = _annotation(lock.suspended) if lock.suspended else None
        # Make the patch conditional on the resourceVersion, in case a new run has acquired the lock in the meantime.
        patch = {"metadata": {"annotations": {ANNOTATION: restored, HISTORY_ANNOTATION: None}}}
        with suppress(NotFound):
            cluster.patch(patch, resource_version=resource.resource_version)

    retry_on_conflict(change, f"The lock of cluster {cluster} could not be released")


def try_to_release(cluster: ClusterHandle, workflow: str) -> None:
    """Release a workflow's lock. If that fails, log the error and leave the lock to the exit handler or `reap`."""
    try:
        release(cluster, workflow)
    except StepError as error:
        log("lock-not-released", cluster=cluster.name, why=str(error))


def locked_message(cluster: str, other: ClusterLock, namespace: str) -> str:
    """Return the refusal message for a cluster that is locked by another run or is in multi-primary mode."""
    if other.operation == multi_primary.NAME:
        return multi_primary.locked_message(cluster, other.workflow, other.since, other.expires)
    return held_message(cluster, other, namespace)


def now(plus_seconds: float = 0) -> str:
    """Return the current time plus `plus_seconds` as an ISO 8601 string in UTC, for use in a cluster lock."""
    return (datetime.now(UTC) + timedelta(seconds=plus_seconds)).isoformat(timespec="seconds")


def is_stale(lock: ClusterLock, phases: Mapping[str, str], now: datetime) -> bool:
    """Return whether a lock has expired, or the run that holds it has ended or was deleted.

    Args:
        phases: Phase of every workflow, by name.
        now: The current time, with a time zone.
    """
    if lock.workflow in phases:
        return phases[lock.workflow] in OVER
    if lock.expires:
        try:
            return datetime.fromisoformat(lock.expires) < now
        except ValueError, TypeError:
            return True  # Treat the lock as stale if its expiry time is invalid or has no time zone.
    return True
