"""Turns the activity of a cluster's members into findings. All functions are pure."""

from collections.abc import Iterator, Sequence

from steps.cluster.health.finding import CRITICAL, OK, WARNING, Finding
from steps.cluster.health.servers import CONNECTIONS_FULL, CONNECTIONS_HIGH, saturation_advice
from steps.cluster.health.stalls.cures import Cures
from steps.cluster.health.stalls.names import has_changes
from steps.cluster.health.stalls.waits import STALL_SECONDS, Pileup, find_pileups, is_throttled
from steps.cluster.state.activity.model import MemberActivity, Owner, Session, describe_sessions, printable
from steps.core.text import counted, format_duration, join_names

LOCK_WAITS = "lock waits"
FLOW_CONTROL = "flow control"
GROUP_ACTION = "group action"
STALLS = (LOCK_WAITS, FLOW_CONTROL, GROUP_ACTION, "read lock")
"""The checks whose critical findings mean that clients wait for a session."""
CHECKS = (*STALLS, "old transactions", "history list", "connections")

OLD_TRANSACTION_SECONDS = 600
FORGOTTEN_SECONDS = 60
"""Time for which a transaction that has changed rows may be idle."""
LONG_HISTORY = 100_000
MAX_STALLS = 5


def judge_sessions(members: Sequence[MemberActivity], cures: Cures) -> list[Finding]:
    """Return the stalls, with the worst first, and then the work that may cause one."""
    stalls = [each for each in find_pileups(members) if each.severity != OK]
    findings = [_stall(each, cures) for each in stalls[:MAX_STALLS]]
    findings += _group_action(members, cures)
    named = {root.work for each in stalls for root in each.roots}
    for member in members:
        if not any(each.member is member and each.held_primaries for each in stalls):
            findings += _slow_applier(member, members, cures)
        findings += _old_work(member, [each for each in member.sessions.values() if each.work not in named], cures)
    return findings


def judge_shortages(members: Sequence[MemberActivity], cures: Cures) -> list[Finding]:
    """Report the members whose connections run short, with the accounts that hold them."""
    findings = []
    for member in members:
        load = member.load
        if load.connections_used < CONNECTIONS_HIGH:
            continue
        # This reading had one more connection, which may have been the last one.
        state = " reached max_connections" if load.connections + 1 >= load.max_connections else ""
        seen = f"{member.pod}{state}: {load.connections} of max_connections={load.max_connections}"
        seen += f" ({describe_accounts(member)})"
        impact = "at the limit, clients get error 1040, Too many connections"
        if state or load.connections_used >= CONNECTIONS_FULL:
            advice = [*cures.of_leak([member]), saturation_advice(cures.cluster, [member.pod], cures.namespace, seen)]
            findings.append(Finding("connections", CRITICAL, seen, impact, advice=advice))
        else:
            action = "reduce the size of the clients' pools, or raise max_connections with set-config"
            findings.append(Finding("connections", WARNING, seen, impact, action))
    return findings


def describe_accounts(member: MemberActivity) -> str:
    accounts = [
        f"{each.user or 'logging in'} {each.connections}" + (f" with {each.unused} unused" if each.unused else "")
        for each in member.load.accounts
    ]
    return printable(join_names(accounts, 3))


def describe_pileup(pileup: Pileup) -> str:
    """Say who waits for what, without naming the blockers."""
    others = sum(each.owner is not Owner.REPLICATION for each in pileup.waiters)
    waiters = ["the applier"] if pileup.blocks_applier else []
    if others:
        waiters.append(counted(others, "session"))
    verb = "has" if others + pileup.blocks_applier == 1 else "have"
    duration = f" {format_duration(pileup.seconds)}" if pileup.seconds >= 1 else ""
    text = f"{' and '.join(waiters)} on {pileup.member.pod} {verb} waited{duration} for {join_names(pileup.targets, 3)}"
    if pileup.held_primaries:
        text = f"writes on {join_names(pileup.held_primaries)} are throttled, because {text}"
    return printable(text)


def _stall(pileup: Pileup, cures: Cures) -> Finding:
    seen = f"{describe_pileup(pileup)}, blocked by {describe_sessions(pileup.roots) or 'an unknown holder'}"
    advice = cures.of_pileup(pileup)
    if pileup.held_primaries:
        return Finding(FLOW_CONTROL, pileup.severity, seen, "all writes are slow or hang", advice=advice)
    impact = "statements that need the lock hang, or fail with error 1205"
    if pileup.blocks_applier:
        impact = "reads from this member are stale, and flow control slows all writes once its queue is long"
    return Finding(LOCK_WAITS, pileup.severity, seen, impact, advice=advice)


def _slow_applier(member: MemberActivity, members: Sequence[MemberActivity], cures: Cures) -> Iterator[Finding]:
    if any(is_throttled(primary, member) for primary in members):
        seen = f"{member.pod} has yet to apply {counted(member.load.applier_queue, 'transaction')}"
        advice = cures.wait("Wait until it has caught up", f"{seen}. If that lasts, check its CPU and its disk.")
        yield Finding(FLOW_CONTROL, WARNING, seen, "writes are throttled to that member's pace", advice=[advice])


def _group_action(members: Sequence[MemberActivity], cures: Cures) -> Iterator[Finding]:
    stages = [f"{each.pod}: {each.group_action}" for each in members if each.group_action]
    if not stages:
        return
    seen = f"a change of the primary or the mode is pending ({'; '.join(stages)})"
    impact = "it cannot be cancelled, and takes effect when the transactions that it waits for have ended"
    severity = WARNING
    advice = []
    for primary in (each for each in members if each.load.is_primary):
        awaited = [each for each in primary.sessions.values() if each.in_transaction and each.seconds >= STALL_SECONDS]
        if awaited:
            seen += f", and may wait for {describe_sessions(awaited)}"
            advice += cures.of_sessions(primary, awaited)
        if awaited and primary.load.rejects_statements:
            severity = CRITICAL
            impact = "clients get error 4094 until those transactions have ended"
    advice = advice or [cures.wait("Wait until it has ended", "A change of the primary or the mode is pending.")]
    yield Finding(GROUP_ACTION, severity, seen, impact, advice=advice)


def _old_work(member: MemberActivity, sessions: Sequence[Session], cures: Cures) -> Iterator[Finding]:
    """Report old transactions and the history list. `sessions` are those that no stall has named."""
    clients = [each for each in sessions if each.owner is Owner.APPLICATION and not (each.runs_ddl or each.waits_for)]
    if old := [each for each in clients if _is_old_transaction(each)]:
        impact = "an open transaction keeps its locks, blocks DDL, and delays a switch of the primary"
        yield Finding(
            "old transactions", WARNING, describe_sessions(old), impact, advice=cures.of_sessions(member, old)
        )
    # A long list shrinks by itself, unless a snapshot keeps it.
    readers = [each for each in clients if _may_have_snapshot(each) and each.seconds >= FORGOTTEN_SECONDS]
    if readers and member.load.history_length >= LONG_HISTORY:
        oldest = max(readers, key=lambda each: each.seconds)
        seen = f"{member.pod} has not purged {member.load.history_length:,} transactions; its oldest reader is {oldest}"
        impact = "the undo logs grow and reads get slower for as long as an old snapshot is open"
        yield Finding("history list", WARNING, seen, impact, advice=cures.of_sessions(member, [oldest]))


def _may_have_snapshot(session: Session) -> bool:
    return session.in_transaction or bool(session.statement)


def _is_old_transaction(session: Session) -> bool:
    is_forgotten = has_changes(session) and not session.statement and session.command_seconds >= FORGOTTEN_SECONDS
    return session.in_transaction and (is_forgotten or session.seconds >= OLD_TRANSACTION_SECONDS)
