"""Groups the lock waits of a cluster by the sessions that cause them, and decides which are stalls."""

from collections import Counter, defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from functools import cached_property

from steps.cluster.health.finding import CRITICAL, OK, SEVERITIES, WARNING
from steps.cluster.health.servers import CONNECTIONS_HIGH
from steps.cluster.state.activity.metadata_locks import NAMED_LOCK
from steps.cluster.state.activity.model import MemberActivity, Owner, Session

STALL_SECONDS = 15
OLD_BLOCKER_SECONDS = 30
"""Age from which a blocker is reported even after a short wait, because its victims may have short timeouts."""
BRIEF_SECONDS = 2
CROWD = 0.1
"""The share of max_connections from which waiting sessions count as the cause of a shortage."""


@dataclass(frozen=True, kw_only=True)
class Pileup:
    """The sessions on one member whose waits lead to the same `roots`.

    Attributes:
        roots: The blockers that do not wait. It is empty if the holder is unknown, as for a prepared XA transaction.
        held_primaries: The primaries whose writes are throttled or held, because this member's applier waits.
    """

    member: MemberActivity
    roots: Sequence[Session]
    waiters: Sequence[Session]
    held_primaries: Sequence[str] = ()

    @cached_property
    def victims(self) -> list[Session]:
        """The waiters, without those in GET_LOCK, where applications wait on purpose."""
        return [each for each in self.waiters if each.waits_for != NAMED_LOCK]

    @cached_property
    def seconds(self) -> float:
        """The longest wait. MySQL has only the age of the statement, but no wait is older than its cause."""
        longest = max((each.command_seconds for each in self.victims), default=0)
        if self.roots and all(map(has_known_age, self.roots)):
            return min(longest, max(each.seconds for each in self.roots))
        return longest

    @property
    def targets(self) -> list[str]:
        """The objects that are awaited, with the most wanted first."""
        return [name for name, _ in Counter(each.waits_for for each in self.waiters).most_common()]

    @property
    def blocks_applier(self) -> bool:
        return any(each.owner is Owner.REPLICATION for each in self.waiters)

    @cached_property
    def severity(self) -> str:
        if self._stops_clients():
            # A commit waits for the group or the disk, so the cause is elsewhere, and must be reported first.
            return WARNING if any(each.is_committing for each in self.roots) else CRITICAL
        is_own_work = bool(self.roots) and all(each.owner is Owner.TIPHYS for each in self.roots)
        if is_own_work or not self.victims:
            return OK
        return WARNING if self.seconds >= STALL_SECONDS or self._has_old_root() else OK

    def _stops_clients(self) -> bool:
        load = self.member.load
        clients = [each for each in self.victims if each.owner is Owner.APPLICATION and not each.runs_ddl]
        causes_shortage = load.connections_used >= CONNECTIONS_HIGH and len(clients) >= CROWD * load.max_connections
        if causes_shortage or self.held_primaries:
            return self.seconds >= BRIEF_SECONDS
        return bool(clients) and self.seconds >= STALL_SECONDS

    def _has_old_root(self) -> bool:
        if self.seconds >= BRIEF_SECONDS:
            return any(each.seconds >= OLD_BLOCKER_SECONDS for each in self.roots)
        return any(not each.statement and each.command_seconds >= OLD_BLOCKER_SECONDS for each in self.roots)


def has_known_age(session: Session) -> bool:
    return not session.table_locks and (session.in_transaction or bool(session.statement))


def find_pileups(members: Sequence[MemberActivity]) -> list[Pileup]:
    """Return all lock waits, with the worst first. Those whose severity is not `ok` are stalls."""
    pileups = []
    for member in members:
        for roots, waiters in _waiters_by_roots(member).items():
            blocks_applier = any(each.owner is Owner.REPLICATION for each in waiters)
            held = _held_primaries(member, members) if blocks_applier else []
            pileups.append(Pileup(member=member, roots=roots, waiters=waiters, held_primaries=held))
    return sorted(pileups, key=lambda each: (SEVERITIES.index(each.severity), len(each.waiters)), reverse=True)


def is_throttled(primary: MemberActivity, member: MemberActivity) -> bool:
    """Return whether flow control slows the writes of `primary`, because of the queue of `member`."""
    limit = primary.load.queue_limit
    return limit is not None and member.load.applier_queue > limit


def _held_primaries(member: MemberActivity, members: Sequence[MemberActivity]) -> list[str]:
    def has_held_commit(primary: MemberActivity) -> bool:
        # With the consistency level AFTER, a commit waits for the applier of every member.
        sessions = [each for each in primary.sessions.values() if each.owner is Owner.APPLICATION]
        return any(each.is_committing and each.command_seconds >= STALL_SECONDS for each in sessions)

    return [each.pod for each in members if is_throttled(each, member) or has_held_commit(each)]


def _waiters_by_roots(member: MemberActivity) -> dict[tuple[Session, ...], list[Session]]:
    by_blockers = defaultdict(list)
    for session in member.sessions.values():
        if session.waits_for:
            by_blockers[session.blocked_by].append(session)
    by_roots: dict[tuple[Session, ...], list[Session]] = defaultdict(list)
    for waiters in by_blockers.values():
        roots = tuple(each for each in member.root_blockers(waiters[:1]) if not each.waits_for)
        by_roots[roots] += waiters
    return by_roots
