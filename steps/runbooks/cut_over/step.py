"""The steps of `cut-over`."""

import time
from collections.abc import Sequence
from contextlib import AbstractContextManager, suppress
from dataclasses import dataclass, field, replace
from functools import cached_property
from urllib.parse import quote, unquote

import click

from steps.backups.comparison.inventory import Inventory, read_inventory
from steps.backups.loading.read_only import writable
from steps.backups.loading.rows import Target
from steps.backups.restoring.primary import find_primary
from steps.clients.mysql.connection import Connection, query
from steps.clients.mysql.held_gtids import executed
from steps.cluster.locks.hold import lock_refusals
from steps.cluster.model import options as shared
from steps.cluster.model.move_record import Move, Phase, last_move, update
from steps.cluster.model.policy.approval import ApprovalOutputs
from steps.cluster.state.move_channel import read_status
from steps.cluster.state.replication_wait import wait_until_applied
from steps.cluster.state.topology import read_topology
from steps.core.advice import Risk, check_cluster, offer
from steps.core.blocker import Blocker, Refusal, cures
from steps.core.declare import option_field, parameter, step
from steps.core.errors import StepError, Temporary
from steps.core.log import log
from steps.core.parameters import Text
from steps.core.polling import poll
from steps.core.termination import fail_on_sigterm
from steps.core.text import join_names, wrapped
from steps.core.threads import map_in_threads
from steps.migration.accounts import Accounts, choose_accounts, copy_accounts, with_lock
from steps.migration.behavior import Behavior
from steps.migration.blockers import (
    FUNCTIONS,
    LOGINS,
    SERVER_VARIABLES,
    STAYING_SCHEMAS,
    TIME_ZONE,
)
from steps.migration.channel import Channel, open_channel
from steps.migration.definitions import differences_of
from steps.migration.ending import freeze, open_cluster, settle
from steps.migration.fence import Fence, choose_fence, writable_schemas
from steps.migration.logins import login_blockers
from steps.migration.other_writers import can_freeze, exempt_obstacles, find_other_writers
from steps.migration.source import COUNTER, Schemas, SourceServer, read_position
from steps.migration.table_cures import unfit_table
from steps.migration.table_locks import locking_sessions, wait_for_table_locks
from steps.orchestration.frame.change import Change
from steps.orchestration.frame.plan import Decision, Plan
from steps.runbooks.cut_over import writes
from steps.runbooks.cut_over.comparison import Comparison, is_untouched
from steps.runbooks.cut_over.report import CutOverOutputs, report
from steps.runbooks.cut_over.runbook import RUNBOOK

QUIET_SECONDS = 2
"""Time for which a source without super_read_only must log no write, because its administrators still can."""
MISSING_MEMBERS = "missing-members"
_ACCEPTABLE = (MISSING_MEMBERS, LOGINS, SERVER_VARIABLES, FUNCTIONS, TIME_ZONE, STAYING_SCHEMAS)


@dataclass(frozen=True, kw_only=True)
class CutOverOptions(shared.RunOptions):
    max_lag_seconds: int = option_field(
        type=click.IntRange(1, 3600), default=10, help="Refuse if the cluster needs longer than this to catch up."
    )
    wait_seconds: int = option_field(
        type=click.IntRange(0, 7200),
        default=1800,
        help="Time for you to make the source read-only, if the account in its Secret cannot.",
    )
    accept: str | None = option_field(
        type=shared.finding_names(MISSING_MEMBERS),
        default=None,
        help=f"Obstacles to ignore, separated by commas: {', '.join(_ACCEPTABLE)}. Each refusal names its own.",
    )
    accept_users: str | None = option_field(
        type=Text("a comma-separated list of user names", "A-Za-z0-9_$.@, -", 1000),
        default=None,
        help="Users of the source that read_only does not bind, but that you know will not write, separated by commas.",
    )

    @property
    def accepted_users(self) -> list[str]:
        return [name.strip() for name in (self.accept_users or "").split(",")]

    def _earlier_comparison(self) -> tuple[str, str]:
        """Return the cluster's own GTIDs before the preflight's comparison, and the summary of that comparison."""
        return "", ""


@dataclass(frozen=True, kw_only=True)
class PreflightOptions(CutOverOptions):
    dry_run: bool = option_field(
        type=click.BOOL, default=True, help="Only compare, and show the plan. Set false to switch after an approval."
    )


@dataclass(frozen=True, kw_only=True)
class SwitchOptions(CutOverOptions):
    compared: str | None = option_field(
        type=Text("the result of a comparison", "A-Za-z0-9_:,./%~-", 100_000),
        default=None,
        help="The output of cut-over-preflight, instead of compared-since and compared-summary.",
    )
    compared_since: str | None = option_field(
        type=Text("a GTID set", "A-Za-z0-9_:,-", 100_000),
        default=None,
        help="The output of cut-over-preflight. Without it, the step compares all rows itself.",
    )
    compared_summary: str | None = option_field(default=None, help="The output of cut-over-preflight.")

    def _earlier_comparison(self) -> tuple[str, str]:
        if self.compared:
            since, _, summary = self.compared.partition("/")
            return since, unquote(summary)
        return self.compared_since or "", self.compared_summary or ""


@dataclass(frozen=True)
class PreflightOutputs(ApprovalOutputs):
    compared: str = parameter("The two outputs compared-since and compared-summary as one.")
    summary: str = parameter("The plan or the result.", is_global=True)
    compared_since: str = parameter("The cluster's own GTIDs before the comparison, for the next step.", default="")
    compared_summary: str = parameter("The result of the comparison, for the report.", default="")


@dataclass(frozen=True, kw_only=True)
class _Found:
    """The facts that the plan has read. A move that has already ended has only `move` and the earlier comparison.

    Attributes:
        instruction: What a person must do to make the source read-only. It is empty if the step can do that.
        since: The group's own transactions before the comparison, or empty if the rows have not been compared.
        comparison: The sentence about the result of that comparison.
        accepted: A sentence for each obstacle that the user has accepted, and for each check that was not possible.
    """

    move: Move
    accounts: Accounts = field(default_factory=Accounts)
    fence: Fence = field(default_factory=Fence)
    instruction: str = ""
    since: str = ""
    comparison: str = ""
    accepted: Sequence[str] = ()


class CutOver(Change[CutOverOptions, CutOverOutputs, _Found]):
    declaration = RUNBOOK
    always_asks = True
    _copied_accounts: Accounts | None = None
    _remaining_differences: Sequence[str] = ()

    @cached_property
    def primary(self) -> Target:
        return find_primary(self.handle)

    @cached_property
    def source(self) -> SourceServer:
        move = last_move(self.resource)
        assert move is not None
        server = SourceServer.read(self.kube, move.secret, move.server)
        if not self.options.dry_run:
            server.end_dead_sessions(self.kube)
        return server

    def plan(self) -> Plan[_Found]:
        shared.accepted_findings(self.options.accept, _ACCEPTABLE)
        move = last_move(self.resource)
        if not move or (move.phase == Phase.DONE and not move.has_cut_over):
            return Plan(refusals=[f"{self.cluster} does not follow a server: start a move with migrate-in"])
        since, comparison = self.options._earlier_comparison()
        found = _Found(move=move, since=since, comparison=comparison)
        if move.phase == Phase.DONE:
            return Plan(found=found, nothing_to_do=report(move, self.kube.namespace).summary)
        if move.phase != Phase.FOLLOWING:
            return Plan(refusals=[f"the move is {move.phase}"], advice=[move.advice("Continue the move.")])
        topology = self.snapshot.topology
        if topology.primary is None or not self.snapshot.ready_routers:
            return Plan(refusals=[f"the cluster needs a primary and a Router ({topology.summary()})"])
        blockers = []
        if not topology.is_whole:
            seen = f"not all members are ONLINE ({topology.summary()})"
            advice = check_cluster(self.cluster, "Not all members are ONLINE.")
            blockers.append(Blocker.of(seen, "repair the cluster", advice, name=MISSING_MEMBERS))
        if self.is_blocked(blockers):
            return Plan(refusals=blockers)
        target = Target(topology.primary.address, self.credentials)
        with open_channel(target, move) as channel:
            return self._plan_switch(found, target, channel, blockers)

    def _plan_switch(self, found: _Found, target: Target, channel: Channel, blockers: list[Blocker]) -> Plan[_Found]:
        status = channel.status()
        if not status.is_applying or status.receiver == "No":
            error = channel.failure(status)
            return Plan(refusals=[str(error).rstrip(".")], advice=error.advice)
        with self.source.session() as source:
            accounts = choose_accounts(source, channel.connection, found.move)
            fence = choose_fence(source, found.move)
            others = find_other_writers(source, self.options.accepted_users, by_schema=fence.by_schema)
            blockers = [*blockers, *fence.blockers, *login_blockers(source, accounts, found.move, self.snapshot)]
            blockers += self._behavior_blockers(source, found.move)
            exempt = exempt_obstacles(source, accounts, self.options.accepted_users, by_schema=fence.by_schema)
            refusals = [*accounts.obstacles, *others.obstacles, *exempt]
            instruction = "" if fence.by_schema else self._instruction(source)
        unaccepted, accepted = self.apply_accept(blockers)
        accepted += others.unchecked
        found = replace(found, accounts=accounts, fence=fence, instruction=instruction, accepted=accepted)
        warnings = list(filter(None, [instruction, *others.unchecked, *accounts.describe()]))
        if refusals or unaccepted:
            return Plan(refusals=[*refusals, *blockers], warnings=warnings)
        channel.catch_up(self.source, self.options.max_lag_seconds)
        is_compared = bool(found.since) and is_untouched(channel, target, found.since)
        if not is_compared:
            comparison = Comparison(self.source, channel, self.snapshot.topology, self.credentials)
            if differences := self._compare_rows(comparison):
                # A new copy helps only if the source needs no change.
                return Plan(refusals=differences[:20], advice=[] if cures(differences) else [found.move.start_over()])
            warnings += comparison.notes
            found = replace(found, since=comparison.since, comparison=comparison.summary)
        if self.dry_run:
            offer(shared.resubmit(RUNBOOK.name, self.options, "The copy equals the source.", Risk.DOWNTIME))
        return Plan(
            found=found,
            actions=self._actions(found),
            refusals=blockers,
            warnings=warnings,
            details=wrapped(found.comparison),
            seconds=self.options.wait_seconds + 3600,
        )

    def _behavior_blockers(self, source: Connection, move: Move) -> list[Blocker]:
        """Check every ONLINE member, because functions and settings are not replicated."""
        blockers: list[Blocker] = []
        for member in self.snapshot.topology.online_members:
            with Target(member.address, self.credentials).session() as connection:
                behavior = Behavior(source, connection, Schemas.of(move), self.snapshot)
                blockers += [*behavior.functions(), *behavior.system_time_zone()]
                blockers += behavior.settings(is_copied=True)
        return list(dict.fromkeys(blockers))

    def _instruction(self, source: Connection) -> str:
        """Return what a person must do to make the source read-only, or an empty string if the step can do it."""
        if can_freeze(source):
            return ""
        return (
            f"{self.source.credentials.user} cannot make the source read-only. After the approval, set read_only "
            "to 1 in the provider's parameters, or run as an administrator: SET PERSIST super_read_only = ON."
        )

    def _actions(self, found: _Found) -> list[str]:
        if found.instruction:
            first = f"wait until you make {self.source} read-only"
        elif found.fence.by_schema:
            first = f"make the moved schemas read-only on {self.source}, also across its restarts"
            if found.fence.staying:
                first += f", and keep {join_names(found.fence.staying)} writable"
        else:
            first = f"make {self.source} read-only, also across its restarts"
        return [
            first,
            "apply its last transaction, check the definitions, and copy the AUTO_INCREMENT counters and the accounts",
            "remove the channel, enable the events, and unlock the accounts, which cannot be undone",
        ]

    def _compare_rows(self, comparison: Comparison) -> Sequence[Refusal]:
        """Return the differences between the source and the copy. If there are none, let the cluster catch up."""
        started = time.monotonic()
        if differences := comparison.run():
            return differences
        # The comparison has slowed the applier, so allow time for the lag that it has caused.
        extra_seconds = round(3 * (time.monotonic() - started))
        comparison.channel.catch_up(self.source, self.options.max_lag_seconds + extra_seconds)
        return []

    def observe(self) -> AbstractContextManager[object]:
        return fail_on_sigterm()

    def apply(self, found: _Found) -> None:
        if found.move.phase == Phase.DONE:
            return
        try:
            with open_channel(self.primary, found.move, patience=60) as channel:
                move = self._close_source(found, channel)
            open_cluster(self.kube, move, self.primary)
        except Temporary, SystemExit:
            # Do not leave the applications without writes until a retry or the exit handler starts.
            with suppress(StepError):
                self.roll_back()
            raise

    def _close_source(self, found: _Found, channel: Channel) -> Move:
        """Stop the source's writes, complete the copy, and record the point of no return."""
        # Do everything that can take long while the source still accepts writes.
        move = copy_accounts(self.kube, found.move, self.primary, found.accounts)
        wait_until_applied(self.snapshot.topology, self.credentials, str(executed(channel.connection)))
        channel.catch_up(self.source, self.options.max_lag_seconds)
        is_frozen_by_person = bool(found.instruction)
        if is_frozen_by_person:
            move = self._wait_for_person(found, move, channel)
        else:
            self._wait_for_table_locks(channel)
        if not is_untouched(channel, self.primary, found.since):
            raise StepError("A client has changed the cluster's copy since the comparison.")
        with self.source.session() as source:
            if not is_frozen_by_person:
                move = freeze(self.kube, move, source, self.workflow, by_schema=found.fence.by_schema)
            return self._complete_copy(found, move, source, channel)

    def _wait_for_table_locks(self, channel: Channel) -> None:
        with self.source.session() as source:
            if not locking_sessions(source):
                return
            wait_for_table_locks(source)
        # The cluster must now apply the same DDL, which should not add to the downtime.
        channel.catch_up(self.source, self.options.max_lag_seconds)

    def _complete_copy(self, found: _Found, move: Move, source: Connection, channel: Channel) -> Move:
        """Copy what a read-only source still has. Any error here leaves a move that can be reverted."""
        target = channel.connection
        schemas = Schemas.of(move)
        # This also waits briefly for XA transactions, which can commit on a read-only server.
        writes.require_no_other_writers(source, self.options.accepted_users, by_schema=move.by_schema)
        last = read_position(source)
        binds_administrators = move.by_schema or query(source, "SELECT @@super_read_only")[0][0]
        # The quiet period starts now, so that the work below counts toward it.
        quiet_period = poll(0 if binds_administrators else QUIET_SECONDS, interval=0.5)
        if not channel.wait_for(last, self.options.max_lag_seconds):
            raise StepError("The cluster did not apply the source's last transaction within max-lag-seconds.")
        theirs, ours = map_in_threads(lambda connection: read_inventory(connection, schemas), [source, target])
        differences, self._remaining_differences = differences_of(theirs, ours)
        differences += [each.text for table in theirs.tables.values() if (each := unfit_table(source, table))]
        if differences:
            raise StepError(f"The definitions differ: {'; '.join(differences[:20])}.")
        _raise_counters(target, theirs, ours)
        accounts = choose_accounts(source, target, move)
        if accounts != found.accounts:  # The channel does not replicate changes of accounts.
            move = copy_accounts(self.kube, move, self.primary, accounts)
        self._copied_accounts = accounts
        for _ in quiet_period:
            writes.require_no_writes(self.source, source, move, last)
        if not self._is_still_frozen(source, move, accounts):
            raise StepError("Someone has made the source writable again. If it has an operator, pause that.")
        events = sorted(event for event in theirs.enabled_events if schemas.schema(event[0]))
        # The point of no return: after this record, a retry or a rollback opens the cluster.
        return update(self.kube, move, phase=Phase.OPENING, events=events)

    def _is_still_frozen(self, source: Connection, move: Move, accounts: Accounts) -> bool:
        if move.by_schema:
            return not writable_schemas(source, move)
        return writes.is_read_only(source, accounts, self.options.accepted_users)

    def _wait_for_person(self, found: _Found, move: Move, channel: Channel) -> Move:
        move = update(self.kube, move, phase=Phase.FREEZING, run=self.workflow, read_only=(), by_schema=False)
        log("read-only-awaited", missing=f"make {self.source} read-only now", message=found.instruction)
        writable_at = time.time()
        for _ in poll(self.options.wait_seconds, interval=0.25):
            if not (status := channel.status()).is_applying:
                raise channel.failure(status)
            with suppress(Temporary), self.source.session() as source:  # A provider may restart the server.
                if writes.is_read_only(source, found.accounts, self.options.accepted_users):
                    return update(self.kube, move, frozen_at=writable_at)
                writable_at = time.time()
        raise StepError(f"The source was not made read-only within wait-seconds. {found.instruction}")

    def verify(self, found: _Found) -> None:
        move = last_move(self.handle.read()) or found.move
        with self.primary.session() as target:
            if with_lock(target, move.unlock, locked=True) or read_status(target).receiver:
                raise StepError(f"{self.cluster} still has a locked account or the channel.")
            gtids = str(executed(target))
        topology = read_topology(self.handle)
        wait_until_applied(topology, self.credentials, gtids)

    def outputs(self, summary: str, found: _Found | None) -> CutOverOutputs:
        move = last_move(self.handle.read())
        if not (move and move.has_cut_over):
            return CutOverOutputs(None if self.failure else 0, "", summary, None)
        details = []
        if found:
            accounts = self._copied_accounts or found.accounts
            details = [found.comparison, *self._remaining_differences, *found.accepted, *accounts.describe()]
        return report(move, self.kube.namespace, details, self.failure)

    def preflight_outputs(self, decision: Decision[_Found]) -> PreflightOutputs:
        found = decision.found
        if found is None or not found.since:
            return PreflightOutputs(decision.go, decision.needs_approval, "", decision.text)
        both = f"{found.since}/{quote(found.comparison)}"
        return PreflightOutputs(
            decision.go, decision.needs_approval, both, decision.text, found.since, found.comparison
        )


def _raise_counters(target: Connection, source: Inventory, copy: Inventory) -> None:
    """Keep the cluster from reusing the IDs of inserts that the source has rolled back or ignored."""
    query(target, "SET SESSION lock_wait_timeout = 3")
    for name in source.tables:
        theirs, ours = (COUNTER.search(side.definitions[name][0].sql) for side in (source, copy))
        if theirs and int(theirs[2]) > (int(ours[2]) if ours else 1):
            with writable(target, name.schema):
                query(target, f"ALTER TABLE {name} AUTO_INCREMENT = {theirs[2]}, ALGORITHM = INPLACE")


def _settled(options: CutOverOptions) -> CutOver:
    """Return the change, after ending the interrupted attempt that may be keeping the applications from writing."""
    change = CutOver(options)
    if not change.dry_run and not lock_refusals(change.handle.read(), change.workflow):
        settle(change.kube, change.cluster)
    return change


@step("cut-over-preflight", "preflight")
def cut_over_preflight(options: PreflightOptions) -> PreflightOutputs:
    """Compare all rows of a cluster with its live source, and show the plan. A dry run ends after this step."""
    change = _settled(options)
    with fail_on_sigterm():
        return change.preflight(change.preflight_outputs)


@step(RUNBOOK.name, "change")
def cut_over(options: SwitchOptions) -> CutOverOutputs:
    """Make the source read-only, apply its last changes, and open the cluster for applications."""
    return _settled(options).run()
