"""The registry of faults that a drill can inject, and the implementations of the simple faults.

`stop` ends a lasting fault, such as a frozen process or a network partition. `undo` rolls back any remaining changes,
using the state in the cluster lock.
"""

from steps.cluster.state.topology import Topology
from steps.drills.faults.evidence import (
    Evidence,
    FaultTarget,
    Proof,
    deleted_server_ended,
    first_effect,
    left_group_at,
    new_primary,
    process_replaced,
)
from steps.drills.faults.fault import KILL, Fault, FaultContext, signal_server
from steps.drills.faults.freeze import Freeze
from steps.drills.faults.outage import FullOutage, QuorumLoss
from steps.drills.faults.partition import Partition
from steps.drills.faults.router_kill import RouterKill
from steps.drills.faults.switchover import choose_successor, switch_over


class Switchover(Fault):
    """Performs a planned switchover, to show how maintenance affects clients."""

    name = "switchover"
    event = "the primary handed over to another member"
    impact = "Writes pause for about a second, and the primary's clients must reconnect."
    removes_member = False

    def describe(self, target: FaultTarget) -> str:
        return f"switch the primary from {target.pod} to {target.preferred_pod}; no server stops"

    def preferred_primary(self, context: FaultContext, topology: Topology) -> str:
        """Return the ID of the ONLINE secondary that switch-primary would rank highest."""
        return choose_successor(context, topology).id

    def inject(self, context: FaultContext, target: FaultTarget) -> None:
        """Switch the primary, after the wait for its sessions."""
        switch_over(context, target)

    def proof(self, target: FaultTarget, evidence: Evidence) -> Proof | None:
        """Return proof of the switchover once the majority reports a different primary."""
        snapshot = new_primary(target, evidence)
        if snapshot is None or snapshot.topology.primary is None:
            return None
        new_name = snapshot.topology.primary.pod or snapshot.topology.primary.id
        return Proof(snapshot.at, snapshot.at, f"the primary changed from {target.pod} to {new_name}")


class _GracefulShutdown(Fault):
    """A fault that gives the server its pod's grace period to shut down."""

    def termination_seconds(self, target: FaultTarget) -> float:
        """Return the pod's grace period, which includes the time of its preStop hook."""
        return float(target.grace_seconds)

    def detection_timeout(self, target: FaultTarget) -> float:
        """Return the pod's grace period plus a margin, because the server must stop before it is replaced."""
        return self.termination_seconds(target) + 30.0


class DeletePod(_GracefulShutdown):
    """Deletes the primary's pod gracefully, to show how an eviction or a node drain affects clients."""

    name = "delete-pod"
    event = "the primary's pod was deleted"
    replaces_pod = True

    def cluster_preconditions(self, context: FaultContext, target: FaultTarget) -> list[str]:
        return context.administrator_refusals()

    def describe(self, target: FaultTarget) -> str:
        return f"delete pod {target.pod} through the API with its own grace period of {target.grace_seconds} s"

    def inject(self, context: FaultContext, target: FaultTarget) -> None:
        """Delete the pod by its UID, so that a replacement with the same name is not deleted."""
        context.cluster.kube.delete("pods", target.pod, uid=target.initial_pod.uid)

    def proof(self, target: FaultTarget, evidence: Evidence) -> Proof | None:
        """Return proof of the fault once the deleted pod has stopped and the member has left the group."""
        return _require_group_exit(target, evidence, deleted_server_ended(target, evidence))


class _ServerExit(Fault):
    """A fault that ends the mysqld process but keeps its pod."""

    def proof(self, target: FaultTarget, evidence: Evidence) -> Proof | None:
        """Return proof of the fault once mysqld has exited or restarted and the member has left the group."""
        return _require_group_exit(target, evidence, process_replaced(target, evidence))


class Crash(_ServerExit):
    """Kills mysqld on the primary, to show how a crash or the out-of-memory killer affects clients."""

    name = "crash"
    event = "the primary's mysqld was killed"

    def describe(self, target: FaultTarget) -> str:
        return f"kill -9 of mysqld in container mysql of {target.pod} (SIGABRT if it is process 1)"

    def inject(self, context: FaultContext, target: FaultTarget) -> None:
        """Kill mysqld from inside its container."""
        signal_server(context, target, KILL)


class RestartContainer(_GracefulShutdown, _ServerExit):
    """Shuts down mysqld on the primary cleanly, to show how a server restart affects clients."""

    name = "restart-container"
    event = "the primary's container was restarted"

    def describe(self, target: FaultTarget) -> str:
        return f"kill -15 of mysqld in container mysql of {target.pod}, which shuts it down and restarts the container"

    def inject(self, context: FaultContext, target: FaultTarget) -> None:
        """Send SIGTERM to mysqld. This works even if mysqld is PID 1, because mysqld has a handler for the signal."""
        signal_server(context, target, 'kill -15 "$pid"')


def _require_group_exit(target: FaultTarget, evidence: Evidence, replacement: Proof | None) -> Proof | None:
    """Return proof that the target terminated and left the group, or None until both have happened.

    `replacement` is the proof that the target's pod or process terminated or was replaced.
    """
    left_at = left_group_at(target, evidence)
    if replacement is None or left_at is None:
        return None
    effect = first_effect(target, evidence)
    at = min(time for time in (effect, left_at, replacement.at) if time is not None)
    return Proof(at, max(left_at, replacement.seen_at), f"{replacement.text}; the member left the group")


FAULTS: dict[str, Fault] = {
    fault.name: fault
    for fault in (
        Switchover(),
        DeletePod(),
        Crash(),
        RestartContainer(),
        Freeze(),
        Partition(),
        RouterKill(),
        QuorumLoss(),
        FullOutage(),
    )
}


def get_fault(name: str, *, survivor: str = "primary") -> Fault:
    """Return the fault with the given name.

    Args:
        survivor: The member that the fault quorum-loss leaves running.
    """
    return QuorumLoss(survivor) if name == QuorumLoss.name else FAULTS[name]
