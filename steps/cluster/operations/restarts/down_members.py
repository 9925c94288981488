"""The wait of a rollback for members that are down, and the error with which it stops if they do not return."""

from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from datetime import UTC, datetime

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Conflict, NotFound
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import is_ready, is_terminating, name_of
from steps.cluster.locks.hold import acquire_lock
from steps.cluster.locks.record import read_annotation, rebuild_advice
from steps.cluster.locks.waiting_rollback import waiting
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.operator.names import POD_FINALIZERS
from steps.cluster.model.spec.innodbcluster import pod_name
from steps.cluster.operations.restarts.restart_plan import server_instance
from steps.cluster.state.topology import RECOVERING
from steps.cluster.state.waiting import ClusterSnapshot, wait_until
from steps.core.errors import StepError, TimedOut
from steps.core.log import log
from steps.core.polling import now

STALL_SECONDS = 120.0
"""Time without progress after which a rollback continues without a member."""


def wait_for_members(
    cluster: ClusterHandle, seconds: float, repair: Callable[[ClusterSnapshot], object] = lambda snapshot: None
) -> list[str]:
    """Wait up to `seconds` until all members are ONLINE and ready, and return the pods of those that are not.

    The wait ends after `STALL_SECONDS` without progress, or at once if an earlier attempt gave up on the same members.

    Args:
        repair: Called with each snapshot. A true result means that it replaced a pod, which counts as progress.
    """
    down: list[str] | None = None
    progressed = now()

    def unmet(snapshot: ClusterSnapshot) -> str:
        nonlocal down, progressed
        topology = snapshot.topology
        ready = {name_of(pod) for pod in snapshot.servers if is_ready(pod)}
        up = topology.online_pods & ready & set(topology.views)
        down = [pod for ordinal in range(topology.expected) if (pod := pod_name(cluster.name, ordinal)) not in up]
        if not topology.quorum:
            release_stopped(cluster.kube, snapshot.servers)
        if repair(snapshot) or _is_progressing(snapshot):
            progressed = now()
        lock = read_annotation(snapshot.cluster)
        if down and (now() - progressed > STALL_SECONDS or (lock and set(down) <= set(lock.waiting_for))):
            return ""
        return "" if topology.is_whole and not down else f"{topology.summary()}; waiting for: {', '.join(down)}"

    try:
        goal = f"{cluster}: all members are ONLINE"
        wait_until(cluster, unmet, what=goal, deadline=now() + seconds)
    except TimedOut:
        if not down:
            raise
    return down or []


def delete_broken(kube: Kube, snapshot: ClusterSnapshot, changed: Iterable[Object], why: str) -> list[str]:
    """Delete the pods in `changed` that are not ready, and return their names. A StatefulSet never replaces those.

    A pod whose member is still ONLINE is deleted only if no other member is down or stopping.
    """
    topology = snapshot.topology
    online = topology.online_pods
    is_complete = len(online) == topology.expected and not any(map(is_terminating, snapshot.servers))
    # A group of two needs both votes. A single server cannot be replaced in any other way.
    can_lose_member = is_complete and topology.expected != 2
    deleted: list[str] = []
    for pod in changed:
        name = name_of(pod)
        if is_ready(pod) or is_terminating(pod):
            continue
        if name in online and (deleted or not can_lose_member):
            log("deletion-skipped", pod=name, why=f"it is not ready, but the group needs its vote: {sorted(online)}")
            continue
        with suppress(NotFound, Conflict):
            kube.delete("pods", name, uid=server_instance(pod).uid)
            log("pod-deleted", pod=name, why=why)
            deleted.append(name)
    return deleted


def release_stopped(kube: Kube, pods: Iterable[Object]) -> None:
    """Remove the operator's finalizers from deleted pods whose servers have stopped.

    Without a working group, the operator keeps them for ever (`on_pod_deleted`). This is not a forced deletion:
    Kubernetes still keeps each pod until its kubelet has confirmed the end of its containers.
    """
    for pod in pods:
        finalizers = Meta(pod).finalizers
        others = [each for each in finalizers if each not in POD_FINALIZERS]
        if is_terminating(pod) and others != finalizers and not server_instance(pod).container:
            with suppress(NotFound, Conflict):
                patch = {"metadata": {"finalizers": others or None}}
                kube.patch("pods", name_of(pod), patch, resource_version=Meta(pod).resource_version)


def _is_progressing(snapshot: ClusterSnapshot) -> bool:
    """Return whether a member is catching up, or a pod is shutting down within its grace period."""
    deadlines = filter(None, (pod["metadata"].get("deletionTimestamp") for pod in snapshot.servers))
    return any(member.state == RECOVERING for member in snapshot.topology.members) or any(
        datetime.fromisoformat(deadline) > datetime.now(UTC) for deadline in deadlines
    )


def suspend_rollback(cluster: ClusterHandle, workflow: str, down: Sequence[str], left: Sequence[str]) -> StepError:
    """Record in the workflow's lock that its rollback waits for the pods `down`, and return the error to raise.

    Call this only after the cluster's spec has been restored, because a rebuilt member is created from it.

    Args:
        left: The work that remains apart from those members.
    """
    lock = read_annotation(cluster.read())
    if lock is not None and lock.workflow == workflow:
        updated = waiting(lock, down, others_done=not left)
        if updated != lock:
            acquire_lock(cluster, updated)
    remaining = f" Still to be rolled back when all members are ONLINE: {'; '.join(left)}." if left else ""
    return StepError(f"The rollback cannot finish yet. {rebuild_advice(cluster.name, down)}{remaining}")
