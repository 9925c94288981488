"""A context manager with which runbooks hold the cluster lock, including across retries."""

import json
import os
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from typing import Any

from steps.clients.kube.retry import retry_on_conflict
from steps.cluster.locks import cluster_lock
from steps.cluster.locks.record import ClusterLock
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.resource import Cluster
from steps.core.errors import StepError, Temporary

_RENEWAL_SECONDS = 60


@dataclass
class HeldLock:
    """The cluster lock inside a :func:`hold_lock` block.

    Attributes:
        lock: The stored lock. Its `previous_state` contains the values saved for a retry or a rollback.
        resumed: Whether an earlier attempt of this run acquired the lock, and may have changed the cluster.
        kept: Whether :meth:`keep` was called.
    """

    _cluster: ClusterHandle
    lock: ClusterLock
    resumed: bool
    kept: bool = False

    @property
    def ends_with_workflow(self) -> bool:
        return not self.lock.expires

    def keep(self) -> None:
        """Leave the cluster locked after the block, for example so that the exit handler can finish a rollback."""
        self.kept = True

    def save(self, state: Mapping[str, Any]) -> None:
        """Add values to the state that is stored in the cluster lock, so that a retry or a rollback can read them."""
        lock = replace(self.lock, previous_state=_as_stored({**self.lock.previous_state, **state}))
        acquire_lock(self._cluster, lock)
        self.lock = lock

    def _renew(self, seconds: float) -> None:
        """Move the expiry time of a lock that has one to `seconds` from now, at most once in `_RENEWAL_SECONDS`."""
        if self.lock.expires and self.lock.expires < expiry_time(seconds - _RENEWAL_SECONDS):
            lock = replace(self.lock, expires=expiry_time(seconds))
            with suppress(Temporary):  # The next advance tries again.
                acquire_lock(self._cluster, lock)
                self.lock = lock


def _as_stored(state: Mapping[str, Any]) -> dict[str, Any]:
    """Return a state as it is read back from JSON, because a rollback compares its lock with the stored one."""
    return dict(json.loads(json.dumps(dict(state))))


@contextmanager
def hold_lock(
    cluster: ClusterHandle,
    workflow: str,
    runbook: str,
    *,
    state: Mapping[str, Any] | None = None,
    expires_after: float = 3600,
) -> Iterator[HeldLock]:
    """Hold the lock of a cluster for the duration of a block, so that no other drill or runbook changes the cluster.

    If an earlier attempt of the same workflow and runbook left the lock, the block resumes with that lock and its
    state. Do not nest blocks: a workflow has only one lock.

    The lock is released when the block ends normally or with a `StepError`. It is kept after `Temporary`, so that the
    retry can resume, and after any other exception, because the state of the cluster is then unknown. The step
    `drill-undo` or the CronWorkflow `reap` releases a lock that was kept or could not be released.

    Args:
        workflow: Name of the workflow, which owns the lock.
        runbook: Name of the runbook. `check-cluster` shows it, and `drill-undo` uses it to choose the rollback.
        state: JSON-serializable values to store in a new lock, such as the settings before the change.
        expires_after: Seconds until `reap` may release the lock of a run outside a workflow. They count again from
            each advance of a wait on `cluster`. Inside a workflow, the lock is valid until the workflow ends.

    Raises:
        Refused: Another workflow holds the lock, or the cluster is in multi-primary mode.
    """
    lock = interrupted_run(cluster.read(), workflow, runbook)
    resumed = lock is not None
    if lock is None:
        expires = "" if os.environ.get("TIPHYS_WORKFLOW") else expiry_time(expires_after)
        lock = ClusterLock(workflow, runbook, cluster_lock.now(), _as_stored(state or {}), expires)
        acquire_lock(cluster, lock)
    held = HeldLock(cluster, lock, resumed)
    cluster.renew_lease = lambda: held._renew(expires_after)
    try:
        yield held
    except StepError as error:
        if not held.kept and not isinstance(error, Temporary):
            cluster_lock.try_to_release(cluster, workflow)
        raise
    finally:
        cluster.renew_lease = lambda: None
    if not held.kept:
        cluster_lock.try_to_release(cluster, workflow)


def interrupted_run(cluster: Cluster, workflow: str, runbook: str) -> ClusterLock | None:
    """Return the cluster lock if it is still held by an earlier attempt of this workflow and runbook, or else None."""
    lock = cluster_lock.read_annotation(cluster)
    return lock if lock is not None and (lock.workflow, lock.operation) == (workflow, runbook) else None


def lock_refusals(cluster: Cluster, workflow: str) -> list[str]:
    """Return a list with the reason why a workflow cannot lock an InnoDBCluster, or an empty list if it can."""
    lock = cluster_lock.read(cluster)
    if lock is None or lock.workflow == workflow:
        return []
    return [cluster_lock.locked_message(cluster.name, lock, cluster.namespace)]


def expiry_time(seconds: float) -> str:
    """Return the time `seconds` from now as an ISO 8601 string in UTC, for use as a lock's expiry time."""
    return cluster_lock.now(plus_seconds=seconds)


def acquire_lock(cluster: ClusterHandle, lock: ClusterLock) -> None:
    """Acquire or update a cluster lock without releasing it. Runbooks use :func:`hold_lock` instead.

    Conflicts are retried, because the operator may update the InnoDBCluster's status at any time.

    Raises:
        Refused: Another workflow holds the lock, or the cluster is in multi-primary mode.
        Temporary: Every attempt conflicted with a concurrent update.
    """
    retry_on_conflict(lambda: cluster_lock.acquire(cluster, lock), f"Cluster {cluster} could not be locked")
