"""The `quorum-loss` and `full-outage` faults, which kill enough members at once that the group loses quorum.

All writes block until the group is repaired, so these faults require `allow-outage`. The killed servers restart
automatically. The operator then restores the group, either by forcing quorum on the surviving member or by rebooting
the group from the member with the most transactions. The drill measures the recovery time and any lost writes.
"""

import threading
import time
from collections.abc import Sequence

from steps.cluster.state.topology import Member, Topology
from steps.core.errors import StepError
from steps.core.threads import map_in_threads
from steps.drills.faults.evidence import Evidence, FaultTarget, Proof, outage_proof
from steps.drills.faults.fault import KILL, Fault, FaultContext, pid_file, signal_server


class Outage(Fault):
    """Base class for faults that remove quorum."""

    impact = "All writes fail until the group is repaired, and clients must reconnect."
    outage = True
    meaning = ""
    """Description of the impact on clients, shown in the drill's plan."""

    def group_preconditions(self, topology: Topology) -> list[str]:
        """Return no reasons to refuse, because an outage does not need a secondary to fail over to."""
        return []

    def killed_members(self, topology: Topology) -> Sequence[Member]:
        raise NotImplementedError

    def members_lost(self, topology: Topology) -> int:
        return len(self.killed_members(topology))

    def target_member(self, topology: Topology) -> Member:
        return self.killed_members(topology)[0]

    def other_members(self, topology: Topology) -> Sequence[Member]:
        return self.killed_members(topology)[1:]

    def describe(self, target: FaultTarget) -> str:
        pods = ", ".join(member.pod for member in target.all_targets)
        return (
            f"kill mysqld in container mysql of {pods} simultaneously with kill -9 (SIGABRT if it is PID 1); "
            f"{self.meaning}"
        )

    def detection_timeout(self, target: FaultTarget) -> float:
        """Return a timeout that is long enough for all processes to exit and for the group to detect the failures."""
        return 60.0

    def inject(self, context: FaultContext, target: FaultTarget) -> str | None:
        """Kill all target servers at once from inside their containers, and report how far apart the kills were.

        Raises:
            StepError: At least one server could not be killed. The others were still killed.
        """
        pid_files = {member.pod: pid_file(context, member) for member in target.all_targets}
        barrier = threading.Barrier(len(target.all_targets))

        def kill(member: FaultTarget) -> float | str:
            barrier.wait(10.0)
            try:
                signal_server(context, member, KILL, file=pid_files[member.pod])
            except StepError as error:
                return str(error)
            return time.monotonic()

        outcomes = map_in_threads(kill, target.all_targets)
        if errors := [outcome for outcome in outcomes if isinstance(outcome, str)]:
            raise StepError(f"{len(errors)} of {len(outcomes)} servers could not be killed: {'; '.join(errors)}")
        kill_times = [outcome for outcome in outcomes if isinstance(outcome, float)]
        return f"{len(outcomes)} servers were killed within {max(kill_times) - min(kill_times):.2f} s"

    def proof(self, target: FaultTarget, evidence: Evidence) -> Proof | None:
        """Return proof of the fault once every killed process has exited and the group has lost quorum."""
        return outage_proof(target, evidence)


class QuorumLoss(Outage):
    """Kills a majority of the servers, which blocks the group.

    Args:
        survivor: `primary` to spare the primary, which has every acknowledged write, or `secondary` to spare a
            secondary, which may lack the latest writes.
    """

    name = "quorum-loss"
    event = "a majority of the servers was killed"
    meaning = "all writes block until the operator forces quorum on the surviving members"

    def __init__(self, survivor: str = "primary") -> None:
        self._survivor = survivor

    def group_preconditions(self, topology: Topology) -> list[str]:
        """Refuse a group of fewer than three servers."""
        if topology.expected >= 3:
            return []
        return [
            (
                f"quorum-loss needs at least 3 servers, but the cluster has {topology.expected}: use "
                "fault=full-outage, or scale the cluster to 3"
            )
        ]

    def killed_members(self, topology: Topology) -> Sequence[Member]:
        """Return the members to kill, which form the smallest possible majority. Secondaries are chosen by pod name."""
        assert topology.primary is not None
        secondaries = sorted(topology.secondaries, key=lambda member: member.pod)
        killed = topology.expected - topology.expected // 2
        if self._survivor == "primary":
            return secondaries[:killed]
        return [topology.primary, *secondaries[: killed - 1]]


class FullOutage(Outage):
    """Simulates a site or power failure by killing every server."""

    name = "full-outage"
    event = "all servers were killed"
    meaning = (
        "all reads and writes fail until the operator reboots the group from the member with the most transactions"
    )

    def killed_members(self, topology: Topology) -> Sequence[Member]:
        """Return all members, with the primary first."""
        assert topology.primary is not None
        return [topology.primary, *sorted(topology.secondaries, key=lambda member: member.pod)]
