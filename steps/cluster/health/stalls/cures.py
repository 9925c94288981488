"""The advice that ends a stall, with the least harmful cure first."""

import shlex
from collections import Counter, defaultdict
from collections.abc import Sequence
from dataclasses import dataclass

from steps.cluster.health.stalls.names import MAX_NAMES, Kill, has_changes, name_of
from steps.cluster.health.stalls.waits import Pileup, has_known_age
from steps.cluster.state.activity.model import MemberActivity, Owner, Session, describe_sessions, printable
from steps.cluster.state.operator.accounts import is_internal
from steps.core.advice import Advice, Risk, check_cluster
from steps.core.text import counted

RUNBOOK = "end-sessions"
LEAKED_SHARE = 0.25
"""The share of the connections that one account must leave unused before closing those is advised."""


@dataclass(frozen=True)
class Cures:
    """Builds the advice for one cluster."""

    cluster: str
    namespace: str

    def of_pileup(self, pileup: Pileup) -> list[Advice]:
        if not pileup.roots:
            reason = f"No session on {pileup.member.pod} is known to hold the lock."
            return [self.by_hand("Look for a prepared transaction with XA RECOVER, and commit or roll it back", reason)]
        # A much younger transaction only passes by, and ends by itself.
        roots = [each for each in pileup.roots if not has_known_age(each) or each.seconds >= pileup.seconds / 2]
        ending = self.of_sessions(pileup.member, roots)
        cancelling = self._cancel_requests(pileup)
        is_harmless = all(can_end(each) and not each.statement and not has_changes(each) for each in roots)
        return [*ending, *cancelling] if is_harmless else [*cancelling, *ending]

    def of_sessions(self, member: MemberActivity, sessions: Sequence[Session]) -> list[Advice]:
        """Return the advice that removes some sessions from the way of others."""
        advice = [self.stop_run(run) for run in sorted({each.run for each in sessions if each.run})]
        if endable := [each for each in sessions if can_end(each)][:MAX_NAMES]:
            advice.append(self._end(member, endable))
        if others := [each for each in sessions if not can_end(each) and not each.run]:
            reason = f"Tiphys does not end a rollback, a commit or the cluster's own work: {describe_sessions(others)}."
            advice.append(self.wait("Wait until that work has finished", reason))
        return advice

    def of_leak(self, members: Sequence[MemberActivity]) -> list[Advice]:
        """Return the advice to close the unused connections of an account that has very many."""
        accounts = [each for member in members for each in member.load.accounts]
        unused = Counter[str]()
        for each in accounts:
            if each.user == printable(each.user) and not is_internal(each.user):
                unused[each.user] += each.unused
        [(user, count)] = unused.most_common(1) or [("", 0)]
        if not user or count < LEAKED_SHARE * sum(each.connections for each in accounts):
            return []
        reason = (
            f"The account {user} has {counted(count, 'idle connection')} without a transaction or a lock. This run "
            "closes them. Also correct the size of its pool, or it will open them again."
        )
        return [self.run(reason, Risk.NONE, {"account": user})]

    def stop_run(self, run: str) -> Advice:
        # Any client can set the connection attribute from which the name comes.
        name = printable(run).lstrip("-")
        command = shlex.join(["tiphys", "stop", name, "-n", self.namespace])
        return self.by_hand("Stop that run", f"The session belongs to the Tiphys run {name}.", command)

    def run(self, reason: str, risk: Risk, parameters: dict[str, str]) -> Advice:
        complete = {"cluster": self.cluster, **parameters, "dry-run": "false"}
        return Advice(reason=reason, risk=risk, runbook=RUNBOOK, parameters=complete)

    def by_hand(self, action: str, reason: str, *commands: str, risk: Risk = Risk.NONE, waits: bool = False) -> Advice:
        """Return advice for a person, which ends with the command that diagnoses the cluster again."""
        check = check_cluster(self.cluster).command(self.namespace)
        text = "\n".join([f"{action}, then check the cluster again:", *commands, check])
        return Advice(reason=reason, risk=risk, manual=text, waits=waits, cluster=self.cluster)

    def wait(self, action: str, reason: str) -> Advice:
        return self.by_hand(action, reason, waits=True)

    def _end(self, member: MemberActivity, sessions: Sequence[Session]) -> Advice:
        names = defaultdict(list)
        for each in sessions:
            outlasts_statement = not each.statement or each.in_transaction or bool(each.table_locks)
            kill = Kill.CONNECTION if outlasts_statement and not each.runs_ddl else Kill.QUERY
            names[kill.value].append(name_of(each, member.load.server_run, kill))
        loss, risk = describe_loss(sessions, is_known=not member.load.rejects_statements)
        parameters = {parameter: ",".join(each) for parameter, each in names.items()}
        return self.run(f"End the work of {describe_sessions(sessions)}. {loss}", risk, parameters)

    def _cancel_requests(self, pileup: Pileup) -> list[Advice]:
        """Return the advice to cancel waiting DDL and table locks, if the other sessions only queue behind those."""
        requests = [each for each in pileup.waiters if can_end(each) and (each.runs_ddl or each.table_locks)]
        roots = {each.id for each in pileup.roots}
        direct = {each.id for each in pileup.waiters if each.blocked_by & roots}
        if not requests or direct - {each.id for each in requests}:
            return []
        names = [name_of(each, pileup.member.load.server_run, Kill.QUERY) for each in requests[:MAX_NAMES]]
        reason = f"Cancel the statement of {describe_sessions(requests)}, and run it again later. No data is lost."
        return [self.run(reason, Risk.NONE, {Kill.QUERY.value: ",".join(names)})]


def can_end(session: Session) -> bool:
    return session.owner is Owner.APPLICATION and not session.is_ending and not session.is_committing


def describe_loss(sessions: Sequence[Session], *, is_known: bool) -> tuple[str, Risk]:
    """Return a sentence about the changes that ending some sessions would roll back, and the risk."""
    if not is_known:
        return "Any uncommitted changes are rolled back. MySQL hides their number during a switch.", Risk.DATA_LOSS
    if rows := sum(each.rows_modified for each in sessions if has_changes(each)):
        return f"This rolls back {counted(rows, 'uncommitted row change')}.", Risk.DATA_LOSS
    return "No change of a row is rolled back.", Risk.NONE
