"""The steps of repair-cluster: a read-only preflight that shows the plan, and the repair."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cached_property

import click

from steps.clients.mysql.connection import Credentials
from steps.clients.mysql.gtid import GtidSet
from steps.cluster.health.finding import Finding, advice_of
from steps.cluster.model.options import RunOptions, accepted_findings, finding_names
from steps.cluster.model.policy.approval import ApprovalOutputs
from steps.cluster.model.policy.declared import with_declared
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec.innodbcluster import pod_name
from steps.cluster.operations.repair import fence
from steps.cluster.operations.repair.plan import RepairPlan, Request, make_plan
from steps.cluster.operations.repair.state import Survey
from steps.cluster.operations.repair.survey import Surveyor
from steps.cluster.state.events import read_group_events, recorded_events
from steps.cluster.state.login import Login, find_login
from steps.cluster.state.topology import read_topology
from steps.core.advice import Advice, offer_only
from steps.core.declare import StepOption, option_field, parameter, step
from steps.core.errors import BadParameters, Incomplete, Refused, StepError
from steps.core.log import log
from steps.core.parameters import Text
from steps.core.polling import poll
from steps.core.text import DRY_RUN, join_names, wrapped
from steps.orchestration.diagnosis import causes
from steps.orchestration.diagnosis.deleted import recreated_cluster
from steps.orchestration.diagnosis.follow_up import remaining_advice
from steps.orchestration.diagnosis.group import repair_advice
from steps.orchestration.diagnosis.resources import Resources, read_resources
from steps.orchestration.frame.change import Change
from steps.orchestration.frame.plan import Decision, Plan
from steps.runbooks.repair_cluster import locks
from steps.runbooks.repair_cluster.archive import read_archived
from steps.runbooks.repair_cluster.automatic import restricted
from steps.runbooks.repair_cluster.repair import SETTLE_SECONDS, Repair
from steps.runbooks.repair_cluster.runbook import RUNBOOK
from steps.runbooks.repair_cluster.wording import describe_plan, scope

UNREACHABLE = "unreachable"
MEMBER = Text("a pod name or an ordinal", "a-z0-9.-", 253, first="a-z0-9", last="a-z0-9", example="orders-db-2")
MEMBERS = Text("a comma-separated list of pod names or ordinals", "a-z0-9.,-", 1000, form="choices", example="1,2")
GTIDS = Text("a GTID set", "A-Za-z0-9_:,-", 100_000, form="gtids")

MAX_MEMBERS = 9
LOCK_MARGIN_SECONDS = 300
"""Outside a workflow, the cluster lock expires this long after the repair's timeout."""


# `from` is a Python keyword, so the field needs another name.
_from_option = click.option(
    "--from",
    "winner",
    cls=StepOption,
    type=MEMBER,
    default=None,
    help="Member whose data is kept if the members' histories conflict or one has errant transactions, as a pod "
    "name or an ordinal. Its errant transactions spread to all members.",
)


@dataclass(frozen=True, kw_only=True)
class RepairOptions(RunOptions):
    """The options with which the user overrides a refusal."""

    accept: str | None = option_field(
        type=finding_names(UNREACHABLE),
        default=None,
        help="Loss to accept. unreachable: go on although transactions may exist that no responding member has. "
        "write-fence: make a cluster writable that may be fenced on purpose.",
    )
    winner: str | None = option_field(_from_option)
    fenced: str | None = option_field(
        type=MEMBERS,
        default=None,
        help="Members that do not respond and that you have stopped, or isolated from clients and all other members, "
        "separated by commas. If one of them is still in a group, the cluster gets two primaries.",
    )


@dataclass(frozen=True, kw_only=True)
class RepairPreflightOptions(RepairOptions):
    dry_run: bool = option_field(
        type=click.BOOL,
        default=True,
        help="Show the plan without changing anything. Fails if the real run would be refused. Set false to repair.",
    )


@dataclass(frozen=True, kw_only=True)
class RepairClusterOptions(RepairOptions):
    timeout_seconds: int = option_field(
        type=click.IntRange(5, 86400),
        default=900,
        help="Timeout in seconds for the repair. A statement that is running at that time is allowed to finish.",
    )
    kept_gtids: str | None = option_field(type=GTIDS, default=None, help="The kept-gtids output of repair-preflight.")


@dataclass(frozen=True)
class RepairPreflightOutputs(ApprovalOutputs):
    kept_gtids: str = parameter("GTID set of the transactions that the plan keeps.")
    plan: str = parameter("Each member's state, the actions and the possible losses, or a refusal.", is_global=True)


@dataclass(frozen=True)
class RepairClusterOutputs:
    new_primary: str = parameter("Pod of the primary after the repair.", is_global=True)
    summary: str = parameter("The actions taken, and the members that are still out.", is_global=True)


@dataclass(frozen=True, kw_only=True)
class _Found:
    """The facts that the plan has read."""

    request: Request
    surveyor: Surveyor
    survey: Survey
    repairs: RepairPlan
    archive_note: str
    advice: Sequence[Advice]


class RepairCluster(Change[RepairOptions, RepairClusterOutputs, _Found]):
    """The repair of a cluster. The preflight passes only `options`.

    Args:
        required: The transactions that the preflight's plan keeps.
        seconds: Timeout for the repair.
    """

    declaration = RUNBOOK

    def __init__(self, options: RepairOptions, *, required: GtidSet | None = None, seconds: int = 0) -> None:
        super().__init__(options)
        self.required = required
        self.seconds = seconds
        self.primary = ""
        self.summary = ""
        self.not_rejoined: list[str] = []

    @cached_property
    def login(self) -> Login:
        return find_login(self.kube, with_declared(self.kube, self.resource))

    def find_credentials(self) -> Credentials:
        return self.login.credentials

    def plan(self) -> Plan[_Found]:
        resource = with_declared(self.kube, self.resource)
        is_preflight = self.required is None
        request = replace(_request(resource, self.options), required=self.required or GtidSet())
        # The archive can only add a refusal that accept=unreachable waives, and the preflight has shown its content.
        skips_archive = request.accept_unreachable and not is_preflight
        archived, archive_note = (None, "") if skips_archive else read_archived(resource)
        surveyor = Surveyor(self.handle, request.winner, archived)
        for _ in poll(SETTLE_SECONDS, interval=1):
            survey = surveyor.survey()
            plan = make_plan(survey, request)
            repairs = restricted(survey, request, plan) if self.automatic else plan
            # `Repair` judges a resumed run, because only it knows what the earlier attempt has done.
            refusals = [] if self.interrupted else list(repairs.refusals)
            resources = read_resources(self.kube, resource, self.credentials, survey)
            obstacles = self._obstacles(survey, repairs, resources)
            if obstacles or not (refusals and repairs.may_clear):
                break
        advice = repair_advice(survey, request, plan, resources, self.options.namespace)
        if obstacles:
            refusals = [each.seen for each in obstacles]
            advice = advice_of(self.cluster, obstacles[:1])
        found = _Found(
            request=request, surveyor=surveyor, survey=survey, repairs=repairs, archive_note=archive_note, advice=advice
        )
        return Plan(
            found=found,
            refusals=refusals,
            advice=advice if refusals else (),
            details=[self._describe(found, ())] if is_preflight and not refusals else (),
            scope=scope(survey, repairs),
            may_grow="the number of transactions and the list of members to rejoin",
            state=locks.takeover_state(self.handle, self.workflow),
            seconds=self.seconds + LOCK_MARGIN_SECONDS,
        )

    def _obstacles(self, survey: Survey, repairs: RepairPlan, resources: Resources) -> list[Finding]:
        """Return the causes that a repair cannot remove, and because of which it would hang or achieve nothing."""
        # A group that the operator has started can need a repair while other servers still wait for deploy-cluster.
        has_group = self.resource.is_initialized
        if not has_group and (recreated := recreated_cluster(self.kube, self.resource, self.handle.servers())):
            return recreated
        if self.login.root_error and not self.login.is_operator:
            return causes.rejected_secret(self.resource, self.login)
        repaired_pods = {each.pod for each in repairs.actions if each.pod}
        can_help = not repairs.refusals and bool(repaired_pods - resources.exhausted.keys())
        obstacles = [each for pod, each in resources.exhausted.items() if pod == repairs.source or not can_help]
        if any(status.lock_holders for status in survey.servers.values()):
            obstacles += causes.blocked_primary(survey, self.options.namespace)
        return obstacles

    def lock_refusals(self, found: _Found | None = None) -> list[str]:
        is_running = found is not None and found.repairs.is_running
        return locks.lock_refusals(self.handle, self.workflow, is_running=is_running)

    def describe_refusal(self, plan: Plan[_Found]) -> str:
        assert plan.found is not None
        text = self._describe(plan.found, plan.reasons)
        return f"{DRY_RUN}\n{text}" if self.dry_run else text

    def _describe(self, found: _Found, refusals: Sequence[str]) -> str:
        repairs = replace(found.repairs, refusals=tuple(refusals))
        notes = locks.blocking_runs(self.handle, self.workflow)
        events = [] if refusals else wrapped(self._planned_events(repairs), indent=0)
        return describe_plan(found.survey, repairs, found.archive_note, [*events, *notes])

    def _planned_events(self, repairs: RepairPlan) -> str:
        if repairs.is_running:
            with suppress(StepError):
                topology = read_topology(self.handle)
                stopped = read_group_events(topology, self.credentials, recorded_events(self.resource)).stopped
                return f"Enable these scheduled events: {join_names(list(map(str, stopped)))}." if stopped else ""
        return "If the primary changes, the scheduled events that ran before are enabled on it."

    def apply(self, found: _Found) -> None:
        locks.drop_superseded(self.held)
        automatic = self.automatic_refusals if self.automatic else None
        repair = Repair(found.surveyor, found.request, self.held, self.seconds, automatic)
        self.primary, self.summary = repair.run()
        self.not_rejoined = repair.not_rejoined

    def verify(self, found: _Found) -> None:
        """Do nothing, because `Repair` continues until a write succeeds, and then compares the members."""

    def outputs(self, summary: str, found: _Found | None) -> RepairClusterOutputs:
        return RepairClusterOutputs(new_primary=self.primary, summary=summary or self.summary)

    def preflight_outputs(self, decision: Decision[_Found]) -> RepairPreflightOutputs:
        found = decision.found
        assert found is not None
        if self.dry_run and not decision.is_refused:
            offer_only(*(found.advice or remaining_advice(RUNBOOK.name, vars(self.options))))
        source = found.survey.servers.get(found.repairs.source)
        kept = str(source.held) if source else ""
        return RepairPreflightOutputs(
            go=decision.go, needs_approval=decision.needs_approval, kept_gtids=kept, plan=decision.text
        )


@step("repair-preflight", "preflight")
def repair_preflight(options: RepairPreflightOptions) -> RepairPreflightOutputs:
    """Show the state of each member and the plan for the repair. A dry run ends after this step."""
    repair = RepairCluster(options)
    outputs = repair.preflight(repair.preflight_outputs)
    log("plan-made", plan=outputs.plan, dry_run=options.dry_run)
    return outputs


@step(RUNBOOK.name, "change")
def repair_cluster(options: RepairClusterOptions) -> RepairClusterOutputs:
    """Restart or complete the cluster's group, and write through the Router.

    All checks are repeated before each action. The step refuses to start from a server that lacks `kept-gtids`, because
    the cluster may have changed while the run waited for approval.
    """
    try:
        required = GtidSet.parse(options.kept_gtids or "")
    except ValueError as error:
        raise BadParameters(f"kept-gtids: {error}. Pass the output of repair-preflight.") from error
    repair = RepairCluster(options, required=required, seconds=options.timeout_seconds)
    outputs = repair.run()
    if repair.not_rejoined:
        members = join_names(repair.not_rejoined)
        raise Incomplete(f"{options.cluster} accepts writes, but {members} could not rejoin.", outputs)
    return outputs


def _request(cluster: Cluster, options: RepairOptions) -> Request:
    """Check the parameters against the cluster. Raise Refused if the cluster is being deleted."""
    accepted = accepted_findings(options.accept, [UNREACHABLE, fence.ACCEPT])
    request = Request(
        accept_unreachable=UNREACHABLE in accepted,
        lifts_fence=fence.ACCEPT in accepted,
        winner=_pod(cluster, "from", options.winner) if options.winner else "",
        fenced=frozenset(_pod(cluster, "fenced", name) for name in (options.fenced or "").split(",") if name),
    )
    if cluster.is_being_deleted:
        raise Refused.because(
            [f"{cluster.name} is being deleted: keep its volume claims, and run check-cluster when it is gone"]
        )
    return request


def _pod(cluster: Cluster, parameter_name: str, member: str) -> str:
    """Return the pod for a pod name, host name or ordinal. An interrupted scale-down leaves pods beyond the spec."""
    ordinal = member.partition(".")[0].removeprefix(f"{cluster.name}-")
    if not ordinal.isdecimal() or int(ordinal) >= MAX_MEMBERS:
        raise BadParameters(
            f"{parameter_name}: {member!r} is not a server of {cluster.name}. Specify a pod such as "
            f"{pod_name(cluster.name, 0)}, or its ordinal."
        )
    return pod_name(cluster.name, int(ordinal))
