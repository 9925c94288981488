"""Lets a repair take over the cluster lock from a run that cannot finish because of the outage."""

from datetime import UTC, datetime

from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import phase_of
from steps.cluster.locks import cluster_lock, multi_primary
from steps.cluster.locks.hold import HeldLock
from steps.cluster.locks.record import SUSPENDED
from steps.cluster.model.handle import ClusterHandle
from steps.orchestration.stuck.waits import held_locks
from steps.runbooks.repair_cluster.runbook import RUNBOOK


def blocking_runs(cluster: ClusterHandle, workflow: str) -> list[str]:
    """Return a message for each run that holds the Argo mutex for which a real repair would wait."""
    suffix = f"/Mutex/{str(RUNBOOK.lock.run).format(cluster=cluster.name)}"
    messages = []
    for run in cluster.kube.all("workflows"):
        name = name_of(run)
        if name != workflow and any(key.endswith(suffix) for key in held_locks(run)):
            messages.append(
                f"{name} is changing {cluster}, and the repair waits until it ends. If the outage keeps it from "
                f"ending, run: tiphys terminate {name} (reap rolls it back after the repair)"
            )
    return messages


def lock_refusals(cluster: ClusterHandle, workflow: str, *, is_running: bool) -> list[str]:
    """Return the reason why the repair must not take over the cluster lock, if there is one.

    A run that is still active keeps its lock if the group is running, or if it is another repair.
    """
    lock = cluster_lock.read_annotation(cluster.read())
    if lock is None or lock.workflow == workflow or not (is_running or lock.operation == RUNBOOK.name):
        return []
    phases = {name_of(run): phase_of(run) for run in cluster.kube.all("workflows")}
    if cluster_lock.is_stale(lock, phases, datetime.now(UTC)):
        return []
    return [cluster_lock.locked_message(cluster.name, lock, cluster.namespace)]


def takeover_state(cluster: ClusterHandle, workflow: str) -> dict[str, object]:
    """Return the state of a lock that replaces another run's lock. Releasing it restores that lock for its rollback."""
    other = cluster_lock.read(cluster.read())
    return {SUSPENDED: other.stored()} if other and other.workflow != workflow else {}


def drop_superseded(held: HeldLock) -> None:
    """Drop a replaced lock that must not be restored.

    Multi-primary mode has its own annotation, and this run does the cleanup of an earlier repair.
    """
    suspended = held.lock.suspended
    if suspended and suspended.operation in (RUNBOOK.name, multi_primary.NAME):
        inner = suspended.suspended
        held.save({SUSPENDED: inner.stored() if inner else None})
