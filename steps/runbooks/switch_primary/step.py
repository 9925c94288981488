"""The switch-primary step, which makes another member the primary and waits for the Routers to follow."""

import time
from collections.abc import Mapping, Sequence
from contextlib import nullcontext
from dataclasses import dataclass, replace

import click

from steps.clients.kube.errors import Forbidden
from steps.clients.kube.pods import name_of, why_not_ready
from steps.clients.mysql.connection import Credentials
from steps.cluster.model import options as shared
from steps.cluster.model.client import Kube
from steps.cluster.operations.election import applier_queues, election_weights
from steps.cluster.operations.restarts.set_primary import move_primary, require_settled
from steps.cluster.operations.restarts.soundness import DIVERGENCE, switch_refusals, unsound_members
from steps.cluster.operations.switching import rules as switching
from steps.cluster.operations.switching.candidates import ranked_pods, unready_members, unready_refusals
from steps.cluster.operations.switching.routers import wait_for_routers
from steps.cluster.operations.switching.rules import SwitchRules
from steps.cluster.state.topology import Member, read_topology
from steps.cluster.state.waiting import ClusterSnapshot
from steps.core.declare import option_field, parameter, step
from steps.core.errors import BadParameters, Refused, StepError
from steps.core.log import log
from steps.core.parameters import OBJECT_NAME, Text
from steps.core.text import counted
from steps.drills import options as drill_options
from steps.drills.workload.measure import INTERVAL_SECONDS
from steps.orchestration.frame.measured import MeasuredChange
from steps.orchestration.frame.plan import Plan
from steps.orchestration.measured import SWITCH, measured_output
from steps.runbooks.switch_primary.nodes import is_unneeded, node_problem
from steps.runbooks.switch_primary.plan import Candidate, Choice, choose, group_refusals
from steps.runbooks.switch_primary.runbook import RUNBOOK

NAME = RUNBOOK.name
NODE_NAME = Text("a node name", "a-z0-9.-", 253, first="a-z0-9", last="a-z0-9", example="worker-2")


@dataclass(frozen=True, kw_only=True)
class SwitchPrimaryOptions(shared.RunOptions):
    to: str | None = option_field(
        type=OBJECT_NAME,
        default=None,
        help="Pod of the new primary. If empty, the step chooses a member that is ONLINE, caught up, not diverged "
        "and on a healthy node. The highest group_replication_member_weight wins, and the lowest lag breaks a tie.",
    )
    measure: bool = option_field(
        type=click.BOOL,
        default=True,
        help="Run test clients that write through the Router during the switch, to measure write downtime and "
        "detect lost writes. Their rows in the table tiphys.ledger are deleted afterwards.",
    )
    app_url: str | None = option_field(drill_options.app_url)
    app_verify_tls: bool = option_field(drill_options.app_verify_tls)
    transaction_seconds: int = option_field(switching.transaction_seconds)
    timeout_seconds: int = option_field(
        type=click.IntRange(5, 3600),
        default=60,
        help="Timeout for the switch in seconds, in addition to transaction-seconds. The Routers then get the same "
        "time to send writes to the new primary.",
    )
    dry_run: bool = option_field(shared.dry_run)
    accept: str | None = option_field(
        type=shared.finding_names(DIVERGENCE),
        default=None,
        help="Losses to accept, separated by commas. divergence: promote the member named in to although its "
        "transactions differ from the primary's. Clients then no longer see the rows that it lacks. "
        f"{switching.SWITCH_HELP}",
    )
    off_node: str | None = option_field(
        type=NODE_NAME,
        default=None,
        help="Node that is about to be drained. The primary moves to another node if it is on this one. Otherwise the "
        "run succeeds without a change.",
    )
    max_pause_seconds: int | None = option_field(switching.max_pause_seconds)


@dataclass(frozen=True)
class SwitchPrimaryOutputs:
    old_primary: str = parameter("Pod of the old primary.", is_global=True)
    new_primary: str = parameter("Pod of the new primary; in a dry run, the one that would be chosen.", is_global=True)
    write_downtime_seconds: float | None = measured_output("write_downtime_seconds")
    lost_writes: int | None = measured_output("lost_writes")
    app_downtime_seconds: float | None = measured_output("app_downtime_seconds")
    summary: str = parameter("Summary of the switch or the dry run, with the reason for the choice.", is_global=True)


@dataclass(frozen=True, kw_only=True)
class _Found:
    """The facts that the plan has read."""

    old_primary: str
    new_primary: str = ""
    choice: Choice | None = None
    alternatives: Sequence[str] = ()


class SwitchPrimary(MeasuredChange[SwitchPrimaryOptions, SwitchPrimaryOutputs, _Found]):
    declaration = RUNBOOK
    interval = INTERVAL_SECONDS
    completed = "The primary was switched"
    started = 0.0
    confirmation = "the switch did not complete"
    _promoted: Member | None = None

    def switch_rules(self) -> SwitchRules:
        return SwitchRules.of(self.options, [DIVERGENCE])

    def plan(self) -> Plan[_Found]:
        options = self.options
        accepted = DIVERGENCE in self.switch_rules().accepted
        if accepted and not options.to:
            raise BadParameters(
                f"accept={DIVERGENCE} applies only to a member that you name. Set to=POD, or omit accept."
            )
        topology = self.snapshot.topology
        saved = self.interrupted.previous_state if self.interrupted else {}
        old_primary: str = saved.get("from") or topology.primary_pod
        found = _Found(old_primary=old_primary)
        on_node, warnings = self._pods_on_node()
        if options.off_node and not saved and topology.primary and old_primary not in on_node:
            found = replace(found, new_primary=old_primary)
            text = f"{self.cluster}: the primary {old_primary} is not on node {options.off_node}; nothing was changed"
            return Plan(
                found=found, nothing_to_do="\n  warning: ".join([text, *warnings]), warnings=warnings, measures=False
            )
        if options.to in on_node:
            reason = f"{options.to} is on node {options.off_node}: name another member, or omit to"
            return Plan(found=found, refusals=[reason])
        if (refusals := group_refusals(topology)) or self.lock_refusals():
            return Plan(found=found, refusals=refusals)
        assert topology.primary is not None
        target = saved.get("to") or options.to
        if not options.to and topology.primary.pod not in (old_primary, *on_node):
            target = topology.primary.pod  # The interrupted attempt may have promoted an alternative.
        contenders = [member.pod for member in topology.secondaries if target in (None, member.pod)]
        unsound = unsound_members(topology, self.credentials, self.switch_rules().accepted) if contenders else {}
        if not accepted and (refusals := switch_refusals(self.cluster, contenders, unsound)):
            return Plan(found=found, refusals=refusals)

        members = [member for member in topology.secondaries if member.pod in contenders]
        unready = unready_members(members, topology.primary, self.credentials)
        if contenders and len(unready) == len(contenders):
            return Plan(found=found, refusals=unready_refusals(unready))

        avoided = dict.fromkeys(on_node, f"is on node {options.off_node} too") | unready | unsound
        compared = candidates(self.kube, self.snapshot, self.credentials, avoided)
        choice = choose(topology, compared, target)
        new = choice.new.pod
        found = replace(found, new_primary=new, choice=choice, alternatives=[] if target else _eligible_pods(compared))
        log("plan-made", cluster=self.cluster, old=choice.old.pod, new=new, why=choice.why, seen=choice.comparison)
        if not choice.is_needed:
            return Plan(found=found, nothing_to_do=f"{self.cluster}: {choice.why}; nothing was changed", measures=False)
        require_settled(self.snapshot, new)
        # The best candidate depends on the applier queues, so an approval does not fix it.
        scope = [f"switch the primary from {old_primary} to {options.to or 'the best candidate'}"]
        if new in unsound:
            scope.append(f"give up the rows that {new} lacks")
        action = f"This would switch the primary of {self.cluster} from {old_primary} to {new}"
        return Plan(
            found=found,
            text="\n".join([action, *_reasons(choice)]),
            warnings=[*choice.warnings, *warnings],
            scope=scope,
            state={"from": old_primary, "to": new},
            seconds=600 + 3 * options.timeout_seconds + 2 * options.transaction_seconds,
            switches=True,
        )

    def _pods_on_node(self) -> tuple[list[str], list[str]]:
        """Return the servers on `off_node`, and a warning if nodes cannot be read. Raise Refused if it is unknown."""
        if not (name := self.options.off_node):
            return [], []
        nodes = {name_of(pod): pod["spec"].get("nodeName") for pod in self.snapshot.servers}
        pods = [pod for pod, node in nodes.items() if node == name]
        try:
            if self.kube.find("nodes", name) is None and not pods:
                used = ", ".join(sorted(set(filter(None, nodes.values()))))
                raise Refused.because([f"there is no node {name}: correct off-node. The servers are on {used}"])
        except Forbidden:
            return pods, [f"nodes cannot be read, so it is unknown whether {name} exists and which nodes are cordoned"]
        return pods, []

    def apply(self, found: _Found) -> None:
        self.started = time.monotonic()
        seconds = self.options.timeout_seconds
        rules = replace(self.switch_rules(), wait_seconds=seconds, workflow=self.workflow, stop_reason=self.stop_reason)
        with self.writes.during(SWITCH) if self.writes else nullcontext():
            self._promoted = move_primary(
                self.handle, found.new_primary, timeout=seconds, rules=rules, alternatives=found.alternatives
            )

    def verify(self, found: _Found) -> None:
        assert found.choice is not None
        switch_seconds = time.monotonic() - self.started
        new = self._promoted or found.choice.new
        routers = wait_for_routers(self.handle, new, self.options.timeout_seconds)
        if self.writes:
            self.writes.reach(new.id, self.options.timeout_seconds)
        router_seconds = time.monotonic() - self.started
        topology = read_topology(self.handle)
        if topology.primary is None or topology.primary.id != new.id:
            raise StepError(
                f"{new.pod} became the primary of {self.cluster}, but a failover followed the switch: "
                f"{topology.summary()}. Check that member's log, and run check-cluster."
            )
        if not found.choice.is_needed:
            self.confirmation = f"an earlier attempt started the switch, and {describe_routers(routers)}"
            return
        self.confirmation = (
            f"confirmed by the majority after {switch_seconds:.1f} s, {describe_routers(routers)} after "
            f"{router_seconds:.1f} s"
        )

    def outputs(self, summary: str, found: _Found | None) -> SwitchPrimaryOutputs:
        assert found is not None
        impact = self.impact
        primary = found.new_primary if summary else self.current_primary()
        if not summary and not primary:
            log("primary-read-failed", why="no majority of the members reports a primary")
        return SwitchPrimaryOutputs(
            old_primary=found.old_primary,
            new_primary=primary,
            write_downtime_seconds=impact.write_downtime if impact else None,
            lost_writes=impact.lost if impact else None,
            app_downtime_seconds=impact.app_downtime if impact else None,
            summary=summary or self._summary(found),
        )

    def _summary(self, found: _Found) -> str:
        assert found.choice is not None
        new = self._promoted.pod if self._promoted else found.new_primary
        heading = f"{self.cluster}: primary {found.old_primary} -> {new}"
        results = [self.confirmation, *self.impact_lines()]
        if self.impact is None and self.earlier.history.write_downtime is None:
            results.append("nothing was measured")
        if new != found.new_primary:
            results.append(f"{found.new_primary} was planned, but it fell behind before the switch")
        return "\n".join([heading, *(f"  {line}" for line in results), *_reasons(found.choice)])


@step(NAME, "change")
def switch_primary(options: SwitchPrimaryOptions) -> SwitchPrimaryOutputs:
    """Make another member the primary, verify that the majority agrees, and wait until every Router follows."""
    return SwitchPrimary(options).run()


def describe_routers(routers: int) -> str:
    """Describe how many Routers send writes to the new primary."""
    return f"{counted(routers, 'ready Router')} followed" if routers else "no Router was ready"


def candidates(
    kube: Kube, snapshot: ClusterSnapshot, credentials: Credentials, unsound: Mapping[str, str] | None = None
) -> list[Candidate]:
    """Return every member except the primary, with its weight, applier queue and obstacles."""
    topology = snapshot.topology
    assert topology.primary is not None
    pods = {name_of(pod): pod for pod in snapshot.servers}
    weights = election_weights(topology, credentials)
    queued = applier_queues(topology.primary, credentials)
    result = []
    for member in topology.members:
        if member.id == topology.primary.id:
            continue
        pod = pods.get(member.pod)
        node = str((pod or {}).get("spec", {}).get("nodeName") or "")
        obstacles = [] if member.is_online else [f"it is {member.state}"]
        if pod is None:
            obstacles.append("it matches no pod of the cluster")
        elif problem := why_not_ready(pod):
            obstacles.append(f"its pod {problem}")
        if member.pod in snapshot.pending.unregistered:
            obstacles.append("it is missing from the cluster metadata, so Routers would not send clients to it")
        if unsound and member.pod in unsound:
            obstacles.append(f"it {unsound[member.pod]}")
        if problem := node_problem(kube, node):
            obstacles.append(problem)
        weight = weights.get(member.pod)
        queue = queued.get(member.id, 0)
        result.append(Candidate(member, weight, queue, node, tuple(obstacles), is_unneeded(kube, node)))
    return result


def _eligible_pods(compared: Sequence[Candidate]) -> list[str]:
    eligible = [each for each in compared if not each.obstacles]
    weights = {each.pod: each.weight for each in eligible if each.weight is not None}
    return ranked_pods([each.member for each in eligible], weights, {each.member.id: each.queue for each in eligible})


def _reasons(choice: Choice) -> list[str]:
    """Return the summary lines that explain the choice and compare the candidates."""
    lines = [f"why {choice.new.pod}: {choice.why}", *(f"  {line}" for line in choice.comparison)]
    return [f"  {line}" for line in [*lines, *(f"warning: {warning}" for warning in choice.warnings)]]
