"""The base class for faults. :mod:`steps.drills.faults.registry` lists the implementations."""

import shlex
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from steps.clients.mysql.connection import SERVER_PORT, query, session
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.operations.switching.rules import SwitchRules
from steps.cluster.state.activity.administrators import administrator_refusals
from steps.cluster.state.topology import Member, Topology, read_topology
from steps.core.errors import StepError
from steps.drills.faults.evidence import Evidence, FaultTarget, Proof, ServerProcess
from steps.drills.faults.samples import PodSample

KILL = 'if [ "$pid" = 1 ]; then kill -6 1; else kill -9 "$pid"; fi'
"""Shell command that immediately kills the mysqld process whose ID is in `$pid`.

The kernel ignores a SIGKILL sent to PID 1 from inside its container. In that case the command sends SIGABRT, which
mysqld handles by exiting as it does after a crash.
"""


@dataclass(frozen=True)
class FaultContext:
    """The cluster into which a fault is injected, and the API client and credentials for accessing it.

    Attributes:
        run: Name of the drill's workflow.
        hold_seconds: Time after which the drill stops a fault that has a duration.
    """

    cluster: ClusterHandle
    run: str = ""
    switch_rules: SwitchRules = SwitchRules()
    hold_seconds: float = 30.0

    def administrator_refusals(self) -> list[str]:
        """Return a refusal if a client could lose writes when the primary's pod is deleted."""
        topology = read_topology(self.cluster)
        return administrator_refusals(topology, self.cluster.credentials)


class Fault:
    """A kind of fault. By default, it targets the primary.

    Attributes:
        name: Value of the `fault` parameter that selects this fault.
        event: Past-tense description for the report, such as "the primary was killed".
        impact: What clients will notice, as a sentence for the plan that is approved.
        removes_member: Whether the fault temporarily removes a member, in which case the rest must keep quorum.
        replaces_pod: Whether the target's pod is deleted, so that the operator must notice a new one.
        outage: Whether the fault removes quorum and blocks all writes until the group is repaired. Such a fault
            requires `allow-outage`, and the no-quorum and no-primary abort limits do not apply to it.
        has_duration: Whether the fault stays active until `stop` is called after `hold-seconds`.
    """

    name = ""
    event = ""
    impact = "Writes fail until another member is the primary, and the primary's clients must reconnect."
    removes_member = True
    replaces_pod = False
    has_duration = False
    outage = False

    def group_preconditions(self, topology: Topology) -> list[str]:
        """Return the fault-specific reasons why the group's current state does not allow the injection."""
        return [] if topology.secondaries else ["there is no ONLINE secondary that could become primary"]

    def target_preconditions(self, target: FaultTarget) -> list[str]:
        """Return the reasons why the fault cannot be injected into this target. Called before any change is made."""
        return []

    def cluster_preconditions(self, context: FaultContext, target: FaultTarget) -> list[str]:
        """Return the reasons why the Kubernetes cluster does not support this fault. Called before any change."""
        return []

    def describe(self, target: FaultTarget) -> str:
        """Describe the planned injection for the dry run and the report."""
        raise NotImplementedError

    def target_member(self, topology: Topology) -> Member | None:
        """Return the member to target, or None if there is no primary."""
        return topology.primary

    def other_members(self, topology: Topology) -> Sequence[Member]:
        """Return the members that the fault affects in addition to its main target."""
        return ()

    def members_lost(self, topology: Topology) -> int:
        """Return the number of members that the fault temporarily removes."""
        return 1 if self.removes_member else 0

    def injection_timeout(self, target: FaultTarget) -> float:
        """Return the timeout for the injection itself, in seconds. It is added to the recovery timeout."""
        return 0.0

    def termination_seconds(self, target: FaultTarget) -> float:
        """Return the number of seconds that the target may take to terminate before it can restart."""
        return 0.0

    def detection_timeout(self, target: FaultTarget) -> float:
        """Return how many seconds to wait after the injection for proof that the fault took effect."""
        return 30.0

    def preferred_primary(self, context: FaultContext, topology: Topology) -> str:
        """Return the `server_uuid` of the member to promote, or an empty string if the group elects the primary."""
        return ""

    def process(self, context: FaultContext, topology: Topology) -> ServerProcess | None:
        """Identify the primary's mysqld process, for faults that signal it again later. Other faults return None."""
        return None

    def router(self, context: FaultContext) -> PodSample | None:
        """Return the Router to target, or None if the fault does not target a Router."""
        return None

    def inject(self, context: FaultContext, target: FaultTarget) -> str | None:
        """Inject the fault, and return a description of any observed effect that the samples cannot show."""
        raise NotImplementedError

    def proof(self, target: FaultTarget, evidence: Evidence) -> Proof | None:
        """Return proof that the fault took effect, or None if there is none yet."""
        raise NotImplementedError

    def interrupt(self) -> None:
        """Ask a running injection to return early. Called from another thread, before `stop`."""

    def eviction_records(self) -> list[dict[str, Any]]:
        """Return a record for each pod that the fault evicted. The drill's report lists these records."""
        return []

    def has_recovered(self, target: FaultTarget, evidence: Evidence) -> bool:
        """Return whether the target has recovered. The drill separately checks the group's state and the writes."""
        return True

    def stop(self, context: FaultContext, target: FaultTarget) -> None:
        """End a fault that has a duration, after `hold-seconds` or when the drill ends. Must be idempotent."""

    def verify_ended(self, context: FaultContext, target: FaultTarget) -> str:
        """Verify that the fault has ended, and return the evidence for the report. Called after `stop` and `undo`.

        Raises:
            StepError: The fault is still active, or its state is unknown.
        """
        if self.has_duration:
            raise StepError(f"fault {self.name} has no check to confirm that it has ended")
        return "the injection has finished, and this fault has no lasting effect"

    def undo(self, context: FaultContext, previous_state: dict[str, Any]) -> list[str]:
        """Roll back the fault and return the changes made. Must be idempotent.

        `previous_state` is the state that the drill stored in the cluster lock.
        """
        return []


def pid_file(context: FaultContext, target: FaultTarget) -> str:
    """Query a server for the path of its pid file."""
    with session(target.initial_pod.address, SERVER_PORT, context.cluster.credentials, what=target.pod) as connection:
        return str(query(connection, "SELECT @@pid_file")[0][0])


def signal_server(context: FaultContext, target: FaultTarget, script: str, *, file: str = "") -> None:
    """Run a shell command in a member's container, with the process ID of mysqld in `$pid`.

    Args:
        file: Path of the PID file. If empty, the server is queried for it.

    Raises:
        StepError: The command failed.
    """
    command = ["sh", "-c", f"pid=$(cat {shlex.quote(file or pid_file(context, target))}) && {script}"]
    completed = context.cluster.kube.execute(target.pod, "mysql", command, timeout=10.0)
    if completed.exit_code:
        raise StepError(
            f"The kill command in {target.pod} failed with exit code {completed.exit_code}: {completed.stderr[:300]}"
        )
