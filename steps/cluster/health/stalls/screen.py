"""Formats the sessions of a cluster as text of 80 columns, for the terminal and the incident report."""

from collections import defaultdict
from collections.abc import Iterator, Sequence

from steps.cluster.health.finding import OK
from steps.cluster.health.stalls.findings import describe_accounts, describe_pileup
from steps.cluster.health.stalls.waits import Pileup, find_pileups
from steps.cluster.state.activity.model import MemberActivity, Owner, Session, printable
from steps.core.text import counted, sentence, wrapped

MAX_ITEMS = 3
"""The number of trees, of branches at each level, and of transactions that are shown."""
MAX_DEPTH = 4


def screen(members: Sequence[MemberActivity]) -> list[str]:
    """Return the trees of who blocks whom, the oldest transactions, and the connections by account."""
    pileups = find_pileups(members)
    trees = [line for each in pileups[:MAX_ITEMS] for line in _tree(each)]
    if rest := sum(len(each.waiters) for each in pileups[MAX_ITEMS:]):
        trees.append(f"  ... and {counted(rest, 'more waiting session')}")
    transactions = [line for each in oldest_transactions(members)[:MAX_ITEMS] for line in _lines(_describe(each))]
    connections = [line for each in members for line in _lines(_describe_member(each))]
    nothing = ["  none on the members that were read" if any(each.error for each in members) else "  none"]
    return [
        *("Lock waits", *(trees or nothing), ""),
        *("Oldest transactions", *(transactions or nothing), ""),
        *("Connections", *connections),
    ]


def oldest_transactions(members: Sequence[MemberActivity]) -> list[Session]:
    sessions = [each for member in members for each in member.sessions.values()]
    clients = [each for each in sessions if each.owner not in (Owner.REPLICATION, Owner.SERVER)]
    return sorted(
        (each for each in clients if each.in_transaction and not each.runs_ddl), key=lambda each: -each.seconds
    )


def _tree(pileup: Pileup) -> Iterator[str]:
    label = "" if pileup.severity == OK else f"{pileup.severity.upper()}: "
    yield from _lines(label + sentence(describe_pileup(pileup)))
    for root in sorted(pileup.roots, key=lambda each: -each.seconds)[:MAX_ITEMS]:
        yield from _lines(_describe(root))
        if root.last_statement:
            yield from _lines(f"idle for {root.command_seconds} s after: {root.last_statement}", "    ")
    if len(pileup.roots) > MAX_ITEMS:
        yield f"  ... and {counted(len(pileup.roots) - MAX_ITEMS, 'more blocker')}"
    # Each waiter appears once. The key None stands for the roots.
    waiting = {each.id for each in pileup.waiters}
    children: dict[int | None, list[Session]] = defaultdict(list)
    for each in pileup.waiters:
        is_indirect = bool(each.blocked_by) and each.blocked_by <= waiting
        children[min(each.blocked_by) if is_indirect else None].append(each)
    yield from _branches(children, None, depth=0)


def _branches(children: dict[int | None, list[Session]], parent: int | None, depth: int) -> Iterator[str]:
    """Yield a line for each session that blocks others, and one for all that only wait with the same statement."""
    similar = defaultdict(list)
    for each in children.get(parent, []):
        similar[each.id if each.id in children else (each.user, each.statement)].append(each)
    groups = sorted(similar.values(), key=lambda group: (group[0].id in children, len(group)), reverse=True)
    shown = MAX_ITEMS if depth < MAX_DEPTH else 0
    prefix = f"  {'   ' * depth}└─ "
    for group in groups[:shown]:
        first = max(group, key=lambda each: each.command_seconds)
        who = f"{len(group):,} sessions of {first.user}" if len(group) > 1 else _name(first)
        yield from _lines(f"{who}, {first.command_seconds} s: {first.statement or first.waits_for}", prefix)
        yield from _branches(children, first.id, depth + 1)
    if rest := sum(map(len, groups[shown:])):
        yield prefix + counted(rest, "more session")


def _name(session: Session) -> str:
    run = f" (run {session.run})" if session.run else ""
    return f"{session.pod}:{session.id} {session.account}{run}"


def _describe(session: Session) -> str:
    state = ["rolling back"] if session.is_ending else []
    return ", ".join([_name(session), *state, *session.details])


def _describe_member(member: MemberActivity) -> str:
    if member.error:
        return f"{member.pod} could not be read: {member.error}"
    load = member.load
    role = " (primary)" if load.is_primary else ""
    return f"{member.pod}{role} {load.connections} of {load.max_connections}: {describe_accounts(member) or 'none'}"


def _lines(text: str, prefix: str = "  ") -> list[str]:
    return wrapped(printable(" ".join(text.split())), prefix, indent=len(prefix) + 2)
