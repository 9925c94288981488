"""The steps of end-sessions. They store no state, because a name matches only until its work has ended."""

from collections.abc import Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, replace
from functools import cached_property

import click

from steps.clients.mysql.connection import Connection, Credentials
from steps.cluster.health.finding import OK
from steps.cluster.health.stalls.cures import Cures, describe_loss
from steps.cluster.health.stalls.findings import describe_pileup
from steps.cluster.health.stalls.names import Kill, fingerprint
from steps.cluster.health.stalls.waits import Pileup, find_pileups
from steps.cluster.model.policy.approval import ApprovalOutputs
from steps.cluster.state.activity.load import IDLE_SECONDS
from steps.cluster.state.activity.model import MemberActivity, Owner, Session, describe_sessions, printable
from steps.cluster.state.activity.read import PodAddress, activity_session, read_activity
from steps.cluster.state.login import find_login
from steps.cluster.state.operator.accounts import is_internal
from steps.cluster.state.topology import server_addresses
from steps.core.advice import Advice, offer_only
from steps.core.declare import TargetOptions, option_field, parameter, step
from steps.core.errors import BadParameters, StepError, Temporary
from steps.core.log import log
from steps.core.parameters import Text
from steps.core.polling import poll
from steps.core.text import counted, join_names
from steps.orchestration.diagnosis.follow_up import remaining_advice
from steps.orchestration.frame.change import Change
from steps.orchestration.frame.plan import Decision, Plan
from steps.runbooks.end_sessions.kill import close_if_unused, end_named, idle_connections
from steps.runbooks.end_sessions.request import Named, parse_names
from steps.runbooks.end_sessions.runbook import RUNBOOK

NAMES = Text("a comma-separated list of sessions", "A-Za-z0-9:, -", 6000, example="orders-db-0:57")
DRAIN_SECONDS = 20
"""Time for the waiting sessions to get their locks once the blockers have gone."""


@dataclass(frozen=True, kw_only=True)
class SessionOptions(TargetOptions):
    sessions: str | None = option_field(
        type=NAMES,
        default=None,
        help="Sessions to disconnect, which rolls back their transactions, separated by commas. A dry run takes "
        "MEMBER:ID, and its advice has the complete names that the real run needs.",
    )
    statements: str | None = option_field(
        type=NAMES, default=None, help="Sessions whose running statement is cancelled, named as in sessions."
    )
    account: str | None = option_field(
        default=None, help="User name whose idle connections are closed, unless they hold a transaction or a lock."
    )
    idle_seconds: int = option_field(
        type=click.IntRange(0, 86400),
        default=IDLE_SECONDS,
        help="Seconds for which a connection of account must have been idle.",
    )
    timeout_seconds: int = option_field(
        type=click.IntRange(1, 86400), default=1800, help="Seconds to wait for the rollbacks, which go on afterwards."
    )


@dataclass(frozen=True, kw_only=True)
class PreflightOptions(SessionOptions):
    dry_run: bool = option_field(
        type=click.BOOL,
        default=True,
        help="Show the plan without changing anything. Fails if the real run would be refused. Set false to end them.",
    )


@dataclass(frozen=True)
class PreflightOutputs(ApprovalOutputs):
    plan: str = parameter("The sessions and what would be rolled back, or a refusal.", is_global=True)


@dataclass(frozen=True)
class EndSessionsOutputs:
    summary: str = parameter("The sessions that were ended, and those that were left alone.", is_global=True)
    ended: int = parameter("Number of sessions that were ended, or whose statement was cancelled.", is_global=True)


@dataclass(frozen=True, kw_only=True)
class _Found:
    """The facts that the plan has read.

    Attributes:
        targets: The sessions that still do the named work. Each name has its fingerprint.
        outdated: The other names.
        unused: The unused connections of the account, by pod.
    """

    members: Sequence[MemberActivity]
    targets: Mapping[Named, Session]
    outdated: Sequence[Named]
    unused: Mapping[str, set[int]]


class EndSessions(Change[SessionOptions, EndSessionsOutputs, _Found]):
    declaration = RUNBOOK
    records_start = True

    def __init__(self, options: SessionOptions) -> None:
        super().__init__(options)
        self.cures = Cures(self.cluster, options.namespace)
        self.account = (options.account or "").strip().strip("'`\"")
        self.names = [
            *parse_names(self.cluster, Kill.QUERY, options.statements),
            *parse_names(self.cluster, Kill.CONNECTION, options.sessions),
        ]
        self.ended: dict[Named, Session] = {}
        self.closed = 0

    def find_credentials(self) -> Credentials:
        return find_login(self.kube, self.resource).credentials

    @cached_property
    def addresses(self) -> Mapping[str, str]:
        return server_addresses(self.kube.servers(self.resource.name))

    def plan(self) -> Plan[_Found]:
        if not self.names and not self.account:
            if self.dry_run:
                return Plan(
                    nothing_to_do="No session was named. If the cluster has a stall, the advice names its cure."
                )
            raise BadParameters("Set sessions, statements or account. `tiphys sessions` prints the complete command.")
        if unknown := sorted({each.pod for each in self.names} - self.addresses.keys()):
            raise BadParameters(f"There is no {join_names(unknown)}. The members are {join_names([*self.addresses])}.")
        found = self._read()
        if refusals := self._refusals(found):
            runs = {each.run for each in found.targets.values() if each.run}
            return Plan(refusals=refusals, advice=[self.cures.stop_run(run) for run in sorted(runs)])
        notes = _outdated_notes(found.outdated)
        notes += [f"{each.pod} could not be read, and was skipped." for each in found.members if each.error]
        if self.account and not found.unused:
            notes.append(printable(f"The user name {self.account} has no unused connection."))
        if not found.targets and not found.unused:
            return Plan(nothing_to_do=" ".join(["Nothing was ended.", *notes]))
        if not self.dry_run and not all(each.fingerprint for each in self.names):
            reason = "an ID does not say which work is meant, because pools reuse connections: use the complete names"
            return Plan(refusals=[reason], advice=[self._real_run(found)])
        scope = [f"ending {each.kill} {each}" for each in found.targets]
        if self.account:
            scope.append(f"closing the idle connections of {self.account}")
        return Plan(
            found=found,
            actions=self._actions(found),
            warnings=notes,
            details=[self._real_run(found).reason],
            scope=scope,
            may_grow="the number of changed rows and of idle connections",
        )

    def _read(self) -> _Found:
        pods = self.addresses.keys() if self.account else {each.pod for each in self.names}
        members = self._read_members(sorted(pods))
        targets = {}
        outdated = []
        for named in self.names:
            member = members[named.pod]
            server_run = member.load.server_run
            session = member.sessions.get(named.id)
            if session and named.matches(session, server_run):
                targets[replace(named, fingerprint=fingerprint(session, server_run, named.kill))] = session
            else:
                outdated.append(named)
        unused = {pod: ids for pod, member in members.items() if (ids := self._unused_connections(member))}
        return _Found(members=list(members.values()), targets=targets, outdated=outdated, unused=unused)

    def _read_members(self, pods: Sequence[str]) -> dict[str, MemberActivity]:
        """Read some members. Raise Temporary if none responds, or if one with a named session does not."""
        servers = [PodAddress(pod, self.addresses[pod]) for pod in pods if self.addresses[pod]]
        members = {pod: MemberActivity(pod=pod, error="its pod has no address") for pod in pods}
        members |= {each.pod: each for each in read_activity(servers, self.credentials)}
        unread = [each for each in members.values() if each.error]
        for member in unread:
            if len(unread) == len(members) or any(each.pod == member.pod for each in self.names):
                raise Temporary(f"The sessions of {member.pod} could not be read: {member.error}")
        return members

    def _unused_connections(self, member: MemberActivity) -> set[int]:
        if not self.account or member.error:
            return set()
        with self._session(member.pod) as connection:
            return idle_connections(connection, self.account, self.options.idle_seconds) - member.sessions.keys()

    def _session(self, pod: str) -> AbstractContextManager[Connection]:
        return activity_session(PodAddress(pod, self.addresses[pod]), self.credentials)

    def _refusals(self, found: _Found) -> list[str]:
        spared = [each for each in found.targets.values() if each.owner is not Owner.APPLICATION]
        refusals = [f"{each} belongs to {each.owner.value}, and is never ended" for each in spared]
        if is_internal(self.account):
            refusals.append(f"the account {self.account} belongs to the cluster, and its sessions are never ended")
        refusals += [
            f"{each.pod} does not show who holds a lock: enable its instrument wait/lock/metadata/sql/mdl"
            for each in found.members
            if not each.load.shows_locks
        ]
        return refusals

    def _actions(self, found: _Found) -> list[str]:
        verbs = {Kill.CONNECTION: "disconnect", Kill.QUERY: "cancel the statement of"}
        actions = [f"{verbs[named.kill]} {session}" for named, session in found.targets.items()]
        for pod, ids in found.unused.items():
            actions.append(printable(f"close {counted(len(ids), 'idle connection')} of {self.account} on {pod}"))
        return actions

    def _real_run(self, found: _Found) -> Advice:
        parameters = {kill.value: ",".join(str(each) for each in found.targets if each.kill is kill) for kill in Kill}
        if self.account:
            parameters |= {"account": self.account, "idle-seconds": str(self.options.idle_seconds)}
        is_known = not (found.targets and any(each.load.rejects_statements for each in found.members))
        loss, risk = describe_loss(list(found.targets.values()), is_known=is_known)
        return self.cures.run(loss, risk, {name: value for name, value in parameters.items() if value})

    def apply(self, found: _Found) -> None:
        # Waiters go first. Otherwise they would get the lock, and start the work that was to be cancelled.
        for named in sorted(found.targets, key=lambda each: not found.targets[each].waits_for):
            with self._session(named.pod) as connection:
                if session := end_named(connection, named):
                    self.ended[named] = replace(session, client=found.targets[named].client)
        seconds = self.options.idle_seconds
        for pod, planned in found.unused.items():
            with self._session(pod) as connection:
                ids = planned & idle_connections(connection, self.account, seconds)
                count = sum(close_if_unused(connection, pod, each, self.account, seconds) for each in sorted(ids))
            self.closed += count
            log("idle-connections-closed", pod=pod, account=self.account, connections=count)

    def verify(self, found: _Found) -> None:
        """Wait for the rollbacks, and then until the sessions that waited for the ended ones go on."""
        self._wait_for_rollbacks()
        ended = {(each.pod, each.id) for each in self.ended}
        cured = [each for each in find_pileups(found.members) if ended & _ids([*each.roots, *each.waiters])]
        statements = {(each.pod, each.id, each.statement_id) for pileup in cured for each in pileup.victims}

        def remains(pileup: Pileup) -> bool:
            is_same = any((each.pod, each.id, each.statement_id) in statements for each in pileup.victims)
            return is_same and pileup.severity != OK

        for _ in poll(DRAIN_SECONDS, interval=1):
            stalls = [each for each in find_pileups(list(self._read_changed().values())) if remains(each)]
            if not stalls:
                return
        message = f"The named work has ended, but the stall goes on: {describe_pileup(stalls[0])}."
        raise StepError(message, advice=self.cures.of_pileup(stalls[0]))

    def _read_changed(self) -> dict[str, MemberActivity]:
        return self._read_members(sorted({each.pod for each in self.ended}))

    def _wait_for_rollbacks(self) -> None:
        total = sum(each.rows_modified for each in self.ended.values())
        for elapsed in poll(self.options.timeout_seconds, interval=1):
            members = self._read_changed()
            unfinished = []
            for named, before in self.ended.items():
                now = members[named.pod].sessions.get(named.id)
                if now and (named.kill is Kill.CONNECTION or now.statement_id == before.statement_id):
                    unfinished.append(now)
            if not unfinished:
                return
            rows = sum(each.rows_modified for each in unfinished)
            undone = max(0, total - rows)
            eta = round(elapsed * rows / undone) if undone else None
            log("session-rollback-awaited", rows=rows, percent=100 * undone // max(1, total), eta_seconds=eta)
        reason = f"The rollback goes on in {describe_sessions(unfinished)}. A restart would not shorten it."
        raise StepError(reason, advice=[self.cures.wait("Wait until it has finished", reason)])

    def outputs(self, summary: str, found: _Found | None) -> EndSessionsOutputs:
        parts = []
        for kill, verb in ((Kill.CONNECTION, "Disconnected"), (Kill.QUERY, "Cancelled the statement of")):
            if sessions := [session for named, session in self.ended.items() if named.kill is kill]:
                parts.append(f"{verb} {describe_sessions(sessions)}.")
        if self.account:
            parts.append(printable(f"Closed {counted(self.closed, 'idle connection')} of {self.account}."))
        if self.verified and self.ended:
            parts.append("No session waits for that work any more.")
        parts += _outdated_notes([each for each in self.names if each not in self.ended])
        return EndSessionsOutputs(summary=summary or " ".join(parts), ended=len(self.ended) + self.closed)

    def preflight_outputs(self, decision: Decision[_Found]) -> PreflightOutputs:
        found = decision.found
        if found and self.dry_run:
            offer_only(self._real_run(found))
        elif not found and not decision.is_refused:
            offer_only(*remaining_advice(RUNBOOK.name, vars(self.options)))
        go = decision.go and found is not None
        return PreflightOutputs(go=go, needs_approval=go and decision.needs_approval, plan=decision.text)


def _ids(sessions: Sequence[Session]) -> set[tuple[str, int]]:
    return {(each.pod, each.id) for each in sessions}


def _outdated_notes(names: Sequence[Named]) -> list[str]:
    listed = join_names([str(each) for each in names], 5)
    return [f"The work of {listed} has finished or changed, and is left alone."] if names else []


@step("sessions-preflight", "preflight")
def sessions_preflight(options: PreflightOptions) -> PreflightOutputs:
    """Show the sessions that would be ended, and what would be rolled back. A dry run ends after this step."""
    change = EndSessions(options)
    outputs = change.preflight(change.preflight_outputs)
    log("plan-made", plan=outputs.plan, dry_run=options.dry_run)
    return outputs


@step(RUNBOOK.name, "change")
def end_sessions(options: SessionOptions) -> EndSessionsOutputs:
    """End the named work if it is still the same, and wait until the sessions that it has blocked go on."""
    return EndSessions(options).run()
