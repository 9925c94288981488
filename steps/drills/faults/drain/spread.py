"""Separates members that share a node after a drain, because Kubernetes does not move them back after the uncordon.

If the cluster has as many members as there are nodes, every drain leaves two members on one node. A later drain of that
node would be refused because the group would lose quorum. This module therefore evicts a secondary from the shared
node. If that is disabled or unsafe, the report explains what to do.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import asdict, dataclass
from typing import Any

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Conflict, NotFound, TooManyRequests
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import is_terminating, name_of
from steps.clients.kube.scheduling import Volumes, is_schedulable, schedulable_nodes
from steps.cluster.model.policy.settings import is_switched_off
from steps.cluster.state.topology import Topology, read_topology
from steps.cluster.state.waiting import read_cluster, read_settled_cluster
from steps.core.errors import StepError
from steps.core.log import log
from steps.core.polling import poll
from steps.drills.facts import kill_switch_message, read_kill_switch
from steps.drills.faults.drain.eviction import DEFAULT_GRACE_SECONDS, MARGIN_SECONDS
from steps.drills.faults.fault import FaultContext

POLL_SECONDS = 1.0
WHOLE_SECONDS = 300.0
"""Timeout for the group to be fully ONLINE again, in addition to the pod's termination time."""


@dataclass(frozen=True)
class ColocatedMember:
    """A member that shares a node with another member after the drill.

    Attributes:
        pod: Pod name of the member to move, which is never the primary.
        node: The shared node.
        beside: Pod names of the other members on that node.
        now: The member's new node, after an eviction that was meant to move it. Empty if no such eviction took place.
        seconds: Time from that eviction until the group was fully ONLINE.
        why_not: Reason why the member still shares the node. Empty if it was moved.
        advice: Recommended action, if any.
    """

    pod: str
    node: str
    beside: tuple[str, ...]
    now: str = ""
    seconds: float | None = None
    why_not: str = ""
    advice: str = ""

    def as_json(self) -> dict[str, Any]:
        """Return the JSON form that is stored in the measurement and in report.json."""
        return asdict(self) | {"beside": list(self.beside)}


def colocated_members(
    nodes_by_pod: Mapping[str, str], topology: Topology, drained: Sequence[str]
) -> list[ColocatedMember]:
    """Return the members to move so that only one remains on each node.

    The primary is never moved. Members that the drill has already evicted are chosen first.

    Args:
        nodes_by_pod: Node name of each server pod. Empty for an unscheduled pod.
        drained: Pods that the drill evicted.
    """
    primary = topology.primary_pod
    members = []
    for node in sorted(set(nodes_by_pod.values()) - {""}):
        pods = sorted(
            (pod for pod, pod_node in nodes_by_pod.items() if pod_node == node), key=lambda p: (p not in drained, p)
        )
        movable = [pod for pod in pods if pod != primary]
        members += [ColocatedMember(pod, node, tuple(sorted(set(pods) - {pod}))) for pod in movable[: len(pods) - 1]]
    return members


def separate_members(
    context: FaultContext,
    drained: Sequence[str],
    *,
    allowed: bool,
    recovered: bool,
    stop_reason: Callable[[], str],
    seconds: float = WHOLE_SECONDS,
) -> list[ColocatedMember]:
    """Move members that share a node to other nodes, one at a time, if that is allowed and safe.

    Args:
        drained: Pods that the drill evicted.
        allowed: Whether members may be evicted.
        recovered: Whether the group was fully ONLINE at the end of the drill.
        stop_reason: Polled throughout. A non-empty result cancels the operation.
        seconds: Timeout for a member to rejoin, in addition to its termination time.
    """
    handled: list[ColocatedMember] = []
    for _ in range(9):  # Bound the loop by the maximum group size of nine members.
        servers = {name_of(pod): pod for pod in context.cluster.servers()}
        nodes_by_pod = {name: str(pod["spec"].get("nodeName") or "") for name, pod in servers.items()}
        topology = read_topology(context.cluster)
        handled_pods = {member.pod for member in handled}
        remaining = [
            member for member in colocated_members(nodes_by_pod, topology, drained) if member.pod not in handled_pods
        ]
        if not remaining:
            break
        member = remaining[0]
        reason = _reason_to_stay(
            context, servers[member.pod], topology, nodes_by_pod, allowed=allowed, recovered=recovered
        )
        reason = reason or stop_reason() or _pending_work(context)
        handled.append(
            _left_in_place(member, reason)
            if reason
            else _move(context, member, servers[member.pod], stop_reason, seconds)
        )
    return handled


def _reason_to_stay(
    context: FaultContext,
    pod: Object,
    topology: Topology,
    nodes_by_pod: Mapping[str, str],
    *,
    allowed: bool,
    recovered: bool,
) -> str:
    """Return the reason why a member cannot be moved, or an empty string."""
    if not allowed:
        return "spread-members is false"
    if not recovered:
        return "the group had not recovered when the drill ended"
    if not topology.is_whole:
        return f"the group is not fully ONLINE ({topology.summary()})"
    if is_switched_off(value := read_kill_switch(context.cluster.kube)):
        return kill_switch_message(value)
    if not _free_nodes(context, pod, nodes_by_pod):
        return "no other node is free: each is cordoned, is not ready, already has a member, or cannot run the pod"
    return ""


def _pending_work(context: FaultContext) -> str:
    """Wait for the operator to finish its work on the servers, and describe anything that is still pending."""
    return "; ".join(read_settled_cluster(context.cluster).pending.reasons())


def _free_nodes(context: FaultContext, pod: Object, nodes_by_pod: Mapping[str, str]) -> list[str]:
    nodes = [
        node
        for node in context.cluster.kube.all("nodes")
        if is_schedulable(node) and name_of(node) not in nodes_by_pod.values()
    ]
    kube = context.cluster.kube
    volumes = Volumes.of(kube.everywhere("persistentvolumeclaims"), kube.everywhere("persistentvolumes"))
    return schedulable_nodes(pod, nodes, volumes)


def _move(  # noqa: C901
    context: FaultContext, member: ColocatedMember, pod: Object, stop_reason: Callable[[], str], seconds: float
) -> ColocatedMember:
    """Evict a member to move it, and wait until it has been rescheduled and the group is fully ONLINE."""
    grace = int(pod["spec"].get("terminationGracePeriodSeconds") or DEFAULT_GRACE_SECONDS)
    uid = Meta(pod).uid
    attempts = poll(grace + MARGIN_SECONDS + seconds, interval=POLL_SECONDS)
    evicted, problem = False, ""
    log("member-move-started", pod=member.pod, node=member.node, beside=list(member.beside))
    for _ in attempts:
        if reason := stop_reason():
            problem = reason
            break
        try:
            if not evicted:
                # Recheck the group before each eviction attempt, because its members or its primary may have changed.
                if problem := unsafe(read_topology(context.cluster), member.pod):
                    break
                context.cluster.kube.evict(member.pod, uid=uid)
                evicted = True
            current = context.cluster.kube.find("pods", member.pod)
            if (
                current is not None
                and Meta(current).uid != uid
                and not is_terminating(current)
                and current["spec"].get("nodeName")
            ):
                snapshot = read_cluster(context.cluster)
                if snapshot.topology.is_whole and not (problem := "; ".join(snapshot.pending.reasons())):
                    duration = attempts.elapsed
                    log("member-moved", pod=member.pod, node=current["spec"]["nodeName"], seconds=round(duration, 1))
                    return _moved(member, str(current["spec"]["nodeName"]), duration)
        except Conflict, NotFound:
            evicted = True  # The pod was already deleted or replaced.
        except TooManyRequests as error:
            problem = str(error)
            if attempts.elapsed > MARGIN_SECONDS:
                break
        except StepError as error:
            problem = str(error)  # Retry until the deadline.
    if not evicted:
        return _left_in_place(member, problem)
    return _left_in_place(
        member, f"it was evicted again, but the group was not fully ONLINE in time{': ' + problem if problem else ''}"
    )


def unsafe(topology: Topology, pod: str) -> str:
    """Return the reason why a member must not be evicted now, or an empty string."""
    if not topology.is_whole:
        return f"the group is no longer fully ONLINE ({topology.summary()})"
    if topology.primary is not None and topology.primary.pod == pod:
        return f"{pod} is now the primary"
    return ""


def _moved(member: ColocatedMember, node: str, duration: float) -> ColocatedMember:
    if node != member.node:
        return ColocatedMember(member.pod, member.node, member.beside, node, round(duration, 1))
    return ColocatedMember(
        member.pod,
        member.node,
        member.beside,
        node,
        round(duration, 1),
        "the scheduler placed it on the same node again",
        "add a podAntiAffinity to the cluster's podSpec, and check the free capacity of the other nodes",
    )


def _left_in_place(member: ColocatedMember, reason: str) -> ColocatedMember:
    advice = (
        f"when another node is free, delete the pod {member.pod}; until then, a drill that drains "
        f"{member.node} is refused"
    )
    return ColocatedMember(member.pod, member.node, member.beside, why_not=reason, advice=advice)
