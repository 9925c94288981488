"""The steps of rebuild-member: a read-only preflight that makes the plan, and the rebuild that follows it."""

from dataclasses import dataclass, replace
from typing import Any

import click

from steps.backups.comparison.members.compare import compare
from steps.backups.comparison.members.findings import State
from steps.backups.comparison.members.tables import list_tables
from steps.backups.dump_format.server_schema import Selection
from steps.backups.status.divergence import backup_advice, rebuild_advice
from steps.clients.mysql.connection import Credentials
from steps.clients.mysql.gtid import GtidSet
from steps.clients.mysql.held_gtids import held_gtids
from steps.cluster.destruction.gate import Proof, Volumes
from steps.cluster.destruction.proofs import AcceptedLoss
from steps.cluster.locks.record import SUSPENDED
from steps.cluster.locks.waiting_rollback import after_rebuild
from steps.cluster.model import options as shared
from steps.cluster.model.client import CLUSTERS, Kube
from steps.cluster.model.policy import approved_plan
from steps.cluster.model.policy.approval import ApprovalOutputs
from steps.cluster.model.unconfigured import REBUILT, unconfigured_annotation
from steps.cluster.operations.new_servers import configure_server
from steps.cluster.state.divergence import as_member
from steps.cluster.state.held_by_members import HeldByMembers
from steps.cluster.state.topology import Topology, read_topology, server_addresses
from steps.core.advice import Advice
from steps.core.declare import option, option_field, parameter, step
from steps.core.errors import BadParameters, Refused, StepError, Temporary
from steps.core.log import log, progress
from steps.core.parameters import Text
from steps.core.rate_limit import RateLimiter
from steps.core.text import join_names
from steps.orchestration.frame.change import Change
from steps.orchestration.frame.plan import Decision, Plan
from steps.runbooks.rebuild_member import plan as rules
from steps.runbooks.rebuild_member import result, survey, volume
from steps.runbooks.rebuild_member.clone import Clone
from steps.runbooks.rebuild_member.plan import Facts
from steps.runbooks.rebuild_member.runbook import RUNBOOK

MEMBER = Text("a pod name or an ordinal", "a-z0-9.-", 253, first="a-z0-9", last="a-z0-9", example="orders-db-2")
ACCEPT = shared.finding_names()
UID = Text("a UID", "0-9a-f-", 36)
GTIDS = Text("a GTID set", "A-Za-z0-9_:,-", 100_000, form="gtids")

_NO_CLAIM = "00000000-0000-0000-0000-000000000000"
"""The planned UID of a run that must delete nothing. No claim has it."""

STALL_SECONDS = 3600
CHECK_SECONDS = 600
"""Seconds allowed for the safety checks of a rebuild.

Outside a workflow, the cluster lock expires after this time plus the timeout of the rebuild itself.
"""

member_option = option(
    "--member", required=True, type=MEMBER, help="Pod of the member to rebuild, or its ordinal, such as 2."
)
accept_option = option(
    "--accept",
    type=ACCEPT,
    default=None,
    help="Losses to accept, separated by commas. errant-transactions: discard the member's transactions that the "
    "group lacks. divergence: discard rows and transactions that differ from the primary's, and take other members "
    "with such transactions out of the group. "
    "uncompared: do not compare the member's rows with the primary's, as is also the case with divergence. "
    "unreachable: delete the data of a member that does not respond, without checking it. "
    "newer-data: go on although most servers do not respond and may be ahead of the group, as after repair-cluster.",
)


@dataclass(frozen=True, kw_only=True)
class RebuildOptions(shared.RunOptions):
    member: str = option_field(member_option)
    accept: str | None = option_field(accept_option)


@dataclass(frozen=True, kw_only=True)
class RebuildPreflightOptions(RebuildOptions):
    dry_run: bool = option_field(shared.dry_run)


@dataclass(frozen=True, kw_only=True)
class RebuildMemberOptions(RebuildOptions):
    timeout_seconds: int | None = option_field(
        type=click.IntRange(5, 7 * 86400),
        default=None,
        help="Timeout in seconds for the old server to stop and for the new one to copy the data and catch up. If "
        f"empty, the wait ends after {STALL_SECONDS} s without progress.",
    )
    claim_uid: str = option_field(
        required=True, type=UID, help="UID of the claim to delete, from rebuild-preflight's output."
    )
    errant_gtids: str | None = option_field(
        type=GTIDS, default=None, help="The errant-gtids output of rebuild-preflight."
    )


@dataclass(frozen=True)
class RebuildPreflightOutputs(ApprovalOutputs):
    claim_uid: str = parameter("UID of the claim to delete.")
    errant_gtids: str = parameter("GTID set of the member's transactions that the group lacks.", is_global=True)
    plan: str = parameter("The plan and the results of the checks, or the reasons for a refusal.", is_global=True)


@dataclass(frozen=True)
class RebuildMemberOutputs:
    server_uuid: str = parameter("Server UUID of the rebuilt member.", is_global=True)
    summary: str = parameter("Summary of the rebuild and of the final checks.", is_global=True)


@dataclass(frozen=True, kw_only=True)
class _Found:
    """The facts that the plan has read. `facts` is None if an earlier attempt has deleted the member's claim."""

    pod: str
    is_deleted: bool = False
    facts: rules.Facts | None = None


class Rebuild(Change[RebuildOptions, RebuildMemberOutputs, _Found]):
    """The rebuild of one member. The preflight passes only `options`.

    Args:
        claim_uid: The only claim that may be deleted.
        planned: The only errant transactions that may be discarded.
        seconds: Total time for the new server, or None to wait until it stalls.
    """

    declaration = RUNBOOK
    adds_servers = True

    def __init__(
        self, options: RebuildOptions, *, claim_uid: str = "", planned: GtidSet | None = None, seconds: int | None = 0
    ) -> None:
        super().__init__(options)
        self.claim_uid = claim_uid
        self.planned = planned
        self.seconds = STALL_SECONDS if seconds is None else seconds
        self.stall_seconds = STALL_SECONDS if seconds is None else 0
        self.accepted = rules.parse_accepted(options.accept)
        self.server_uuid = ""
        self.donor = ""
        self.topology: Topology | None = None
        self.lines: list[str] = []

    def plan(self) -> Plan[_Found]:
        pod = rules.resolve_member(self.cluster, self.resource.server_count, self.options.member)
        is_preflight = self.planned is None
        seconds = self.seconds + CHECK_SECONDS
        if not is_preflight and not volume.is_in_service(self.handle, pod, self.claim_uid):
            return Plan(found=_Found(pod=pod, is_deleted=True), state=self._lock_state(pod), seconds=seconds)
        facts = self._read_facts(pod)
        if is_preflight and survey.is_still_cloning(self.kube, facts, self.credentials):
            return Plan(
                found=_Found(pod=pod, facts=replace(facts, claim_uid=_NO_CLAIM, silence="", errant={})),
                actions=[
                    f"keep the volume of {pod}, wait for the clone that an earlier run began, and check the result"
                ],
                refusals=list(facts.obstacles),
            )
        facts = survey.with_comparisons(self.kube, facts, self.credentials)
        facts = survey.with_row_check(self.kube, facts, self.credentials, self.accepted)
        return Plan(
            found=_Found(pod=pod, facts=facts),
            text=f"This would {rules.describe_plan(facts, dry_run=False)}",
            scope=rules.scope(facts),
            # A resumed run is refused by `apply`, which also releases its lock.
            refusals=[] if self.interrupted else rules.refusals(facts, self.accepted, self.planned),
            state=self._lock_state(pod),
            seconds=seconds,
        )

    def _lock_state(self, pod: str) -> dict[str, Any]:
        state: dict[str, Any] = {"member": pod, "claim_uid": self.claim_uid}
        # Read the lock again, because reap may have finished that rollback during the comparison.
        if rollback := survey.rollback_waiting_for(self.handle.read(), pod):
            state[SUSPENDED] = rollback.stored()
        return state

    def lock_refusals(self, found: _Found | None = None) -> list[str]:
        """Leave this check to `read_facts`, which allows the lock of a rollback that waits for the member."""
        return []

    def refusal(self, plan: Plan[_Found], outputs: object) -> StepError:
        found = plan.found
        if found is None or found.facts is None:
            return super().refusal(plan, outputs)
        advice = self._advice(found.pod, found.facts)
        if not found.facts.claim_deleted:
            return super().refusal(replace(plan, advice=advice), outputs)
        unfinished = volume.unfinished_message(self.cluster, found.pod)
        return Refused(f"Refused to delete the pod: {'; '.join(plan.reasons)}. {unfinished}", outputs, advice)

    def apply(self, found: _Found) -> None:
        if found.is_deleted:
            why = "the planned claim was already deleted, so nothing more is deleted"
            log("run-resumed", member=found.pod, why=why)
        else:
            self._check_and_delete(found)
        state = self.held.lock.previous_state
        primary = None if state.get("donor") else read_topology(self.handle).primary
        self.donor = primary.pod if primary else str(state.get("donor") or "")
        if self.donor in ("", found.pod):
            raise Temporary(f"{self.cluster} has no primary that {found.pod} could clone.")
        self.topology = result.wait_for_member(
            self.handle,
            found.pod,
            claim_uid=self.claim_uid,
            old_uuid=str(state.get("server_uuid") or ""),
            seconds=self.seconds,
            clone=Clone(self.kube, self.credentials, found.pod, self.donor, state.get("unsound") or ()),
            stall_seconds=self.stall_seconds,
        )
        configure_server(self.kube, self.topology, found.pod, self.credentials)

    def verify(self, found: _Found) -> None:
        assert self.topology is not None
        comparison = result.verify(self.topology, found.pod, self.credentials)
        self.server_uuid = self.topology.views[found.pod].own_id
        self.lines = [
            f"{self.cluster}: {found.pod} is ONLINE on a new volume and in the metadata as {self.server_uuid}",
            f"group: {self.topology.summary()}",
            f"{found.pod} has a completed clone of {self.donor}, has caught up, and has no GTID that the primary lacks",
            f"{comparison.summary()}; table contents were not compared",
            *(f"accepted loss: {loss}" for loss in self.held.lock.previous_state.get("losses") or []),
        ]

    def conclude(self, found: _Found) -> None:
        if rollback := self.held.lock.suspended:
            remaining = after_rebuild(rollback, found.pod)
            self.held.save({SUSPENDED: remaining})
            outcome = "will be finished by reap, which then releases the lock" if remaining else "is complete"
            self.lines.append(f"the rollback of {rollback.workflow} {outcome}")
        log("member-rebuilt", member=found.pod, server_uuid=self.server_uuid)

    def outputs(self, summary: str, found: _Found | None) -> RebuildMemberOutputs:
        return RebuildMemberOutputs(server_uuid=self.server_uuid, summary=summary or "\n  ".join(self.lines))

    def preflight_outputs(self, decision: Decision[_Found]) -> RebuildPreflightOutputs:
        assert decision.found is not None and decision.found.facts is not None
        facts = decision.found.facts
        return RebuildPreflightOutputs(
            go=decision.go,
            needs_approval=decision.needs_approval,
            claim_uid=facts.claim_uid,
            errant_gtids=str(facts.own_errant),
            plan=decision.text,
        )

    def _advice(self, pod: str, facts: rules.Facts) -> list[Advice]:
        if rules.refusals(facts, rules.ACCEPTABLE):
            return rules.preparation(facts)
        losses = [*rules.losses(facts), *([rules.NEWER_DATA] if facts.may_lose_newer_data else [])]
        backup = backup_advice(self.kube, self.resource, facts.topology, pod, str(facts.own_errant))
        rebuild = rebuild_advice(self.cluster, pod, *self.accepted, *losses)
        if facts.may_lose_newer_data:
            rebuild = replace(rebuild, reason=f"{rebuild.reason} They may include the latest acknowledged writes.")
        return [*backup, rebuild] if losses else []

    def _read_facts(self, pod: str) -> rules.Facts:
        return survey.read_facts(self.handle, pod, self.workflow, self.planned)

    def _check_and_delete(self, found: _Found) -> None:
        """Repeat the checks under the lock, because the group may have changed during the slow comparison."""
        earlier = found.facts
        assert earlier is not None
        if earlier.compares_rows:  # This can take hours, so it is not part of the plan.
            earlier = with_rows(self.kube, earlier, self.credentials)
        facts = replace(
            self._read_facts(found.pod),
            donor_comparison=earlier.donor_comparison,
            own_comparison=earlier.own_comparison,
            diverged=earlier.diverged,
            uncompared=earlier.uncompared,
        )
        if reasons := rules.refusals(facts, self.accepted, self.planned):
            raise self.refusal(Plan(found=replace(found, facts=facts), refusals=reasons), None)
        if facts.donor != earlier.donor:
            raise Temporary(f"{facts.donor} became the primary during the checks, so they must be repeated.")
        approved_plan.require_covered(rules.scope(facts))
        old_uuid = facts.server_uuid or earlier.server_uuid
        losses = list(rules.losses(facts).values())
        self.held.save({"server_uuid": old_uuid, "losses": losses, "donor": facts.donor, "unsound": facts.unsound})
        self.kube.annotate(CLUSTERS, self.cluster, {unconfigured_annotation(found.pod): REBUILT})
        volume.delete(self.handle, found.pod, self.claim_uid, self._proof(facts))

    def _proof(self, facts: rules.Facts) -> Proof[Volumes]:
        if losses := rules.losses(facts):
            named = {f"accept={name}": loss for name, loss in losses.items()}
            return AcceptedLoss(named, given=[f"accept={name}" for name in self.accepted])
        address = server_addresses(self.handle.servers())[facts.pod]
        return HeldByMembers(self.handle, facts.pod, held_gtids(address, facts.pod, self.credentials))


@step("rebuild-preflight", "preflight")
def rebuild_preflight(options: RebuildPreflightOptions) -> RebuildPreflightOutputs:
    """Check that a member can be rebuilt safely, and show the plan. A dry run ends after this step."""
    rebuild = Rebuild(options)
    outputs = rebuild.preflight(rebuild.preflight_outputs)
    log("plan-made", plan=outputs.plan, dry_run=options.dry_run)
    return outputs


@step(RUNBOOK.name, "change")
def rebuild_member(options: RebuildMemberOptions) -> RebuildMemberOutputs:
    """Delete a member's claim and pod, clone the primary into its replacement, and wait until that is ONLINE.

    A retry uses the state of the PersistentVolumeClaim to determine how far the rebuild got. It is therefore safe even
    if the cluster lock has been released.
    """
    try:
        planned = GtidSet.parse(options.errant_gtids or "")
    except ValueError as error:
        raise BadParameters(f"errant-gtids: {error}. Pass the output of rebuild-preflight.") from error
    return Rebuild(options, claim_uid=options.claim_uid, planned=planned, seconds=options.timeout_seconds).run()


def with_rows(kube: Kube, facts: Facts, credentials: Credentials) -> Facts:
    """Return `facts` with the tables that differ, or with the reason why not all were compared."""
    topology, primary = facts.topology, facts.topology.primary
    assert primary is not None
    outsider = as_member(topology, kube.servers(topology.cluster), facts.pod)
    member = next((each for each in topology.secondaries if each.pod == facts.pod), outsider)
    pair = replace(topology, expected=0, members=(primary, member))  # With 0, no other server is reported as absent.
    state = State(workflow="")
    try:
        with primary.session(credentials, read_timeout=900) as connection:
            rows = sum(list_tables(connection, Selection(), "table_rows").values())
        with progress("rows compared", rows, "rows") as bar:
            compare(lambda: pair, credentials, Selection(), state, limiter=RateLimiter(0), bar=bar, save=lambda: None)
    except StepError as error:
        state.skip(facts.pod, str(error))
    if state.different:
        differences = [f"their rows differ in {join_names(state.names, 5)}"]
        return replace(facts, own_comparison=replace(facts.own_comparison, differences=differences))
    return replace(facts, uncompared=join_names([f"{name}: {why}" for name, why in state.skipped.items()], 3))
