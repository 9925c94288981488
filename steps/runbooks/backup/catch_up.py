"""Waits until a backup's source has what was committed at the start, and determines the time of the backup's data."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from datetime import UTC, datetime

from steps.backups.binlogs.commits import read_commits
from steps.backups.binlogs.first_commit import first_commit
from steps.backups.binlogs.members import read_logs
from steps.backups.dump_format.freshness import Freshness
from steps.backups.dumping.snapshot import ServerBusy
from steps.clients.mysql.connection import Credentials, query
from steps.clients.mysql.gtid import Gtid, GtidSet
from steps.clients.mysql.held_gtids import ANSWER_SECONDS, executed
from steps.cluster.state.activity.model import Owner
from steps.cluster.state.activity.read import read_member
from steps.cluster.state.topology import Member, Topology
from steps.core.advice import check_cluster, offer
from steps.core.errors import StepError, Temporary
from steps.core.log import log
from steps.core.polling import poll_with_backoff
from steps.core.text import counted, join_names

WAIT_SECONDS = 60.0
FIRST_CHOICE_SECONDS = 2.0
"""Time for which only the first choice is accepted. On a busy cluster, every secondary is briefly behind."""
_MOST_BLOCKERS = 3
_QUEUED_COMMITS = (
    "SELECT 1 FROM performance_schema.threads WHERE processlist_state = 'Waiting for preceding transaction to commit'"
)
_UNKNOWN_TIME = datetime.fromtimestamp(0, UTC)


class CatchUp:
    """Compares members with the transactions that the primary had committed when this object was created."""

    def __init__(self, topology: Topology, credentials: Credentials) -> None:
        assert topology.primary is not None
        self._topology = topology
        self._primary = topology.primary
        self._credentials = credentials
        self._causes: dict[str, str] = {}
        self._blocked: set[str] = set()
        self._applying_ddl: set[str] = set()
        # Read the clock first, so that the GTID set has everything up to that time.
        self._started = datetime.now(UTC).replace(microsecond=0)
        self._committed = self._executed(self._primary)

    def wait_for_one(self, members: Sequence[Member], *, insist: bool) -> Member:
        """Return the first member that has caught up, or after the timeout, the one that lacks the least.

        Args:
            insist: Whether to accept only the first of `members` until the timeout.
        """
        for elapsed, missing in self._watch(members):
            best = min(missing, key=missing.__getitem__, default=members[0])
            if missing.get(best):
                continue
            first_choice_lags = bool(missing.get(members[0]))
            is_worth_waiting = insist or elapsed < FIRST_CHOICE_SECONDS
            if not (first_choice_lags and is_worth_waiting):
                break
        if missing.get(best):
            self._record_cause(best)
        return best

    def or_primary(self, member: Member, *, physical: bool) -> Member:
        """Return the result of `wait_for_one`, or the primary if the member's applier would make the backup fail."""
        if member.pod in self._applying_ddl:
            obstacle = "is still applying DDL"
        elif physical and self._has_queued_commits(member):
            obstacle = "cannot be cloned while transactions wait to commit"
        else:
            return member
        reason = f"The backup reads the primary, because no secondary has caught up and {member.pod} {obstacle}."
        log("warning-given", message=reason)
        offer(check_cluster(self._topology.cluster, f"{reason} {self._causes.pop(member.pod)}"))
        return self._primary

    def wait_for_all(self, members: Sequence[Member]) -> None:
        for _, missing in self._watch(members):
            lagging = [member for member, count in missing.items() if count]
            if not lagging:
                return
        for member in lagging:
            self._record_cause(member)

    def freshness(self, pod: str, gtids: str, begin: datetime) -> Freshness:
        """Judge a snapshot of `pod` that began at `begin` and has at least `gtids`."""
        held = GtidSet.parse(gtids)
        missing = self._committed - held
        if not missing:
            return Freshness(self._started)
        until = min(self._complete_until(pod, held), self._started)
        if begin < self._started and begin <= until:
            # A retried step has found the operator's dump of an earlier attempt, which was current at that time.
            return Freshness(begin)
        age = "of unknown age" if until == _UNKNOWN_TIME else f"from {until:%Y-%m-%d %H:%M:%S} UTC"
        behind = (
            f"The backup's data is {age}, because {pod or 'its source'} lacked {counted(len(missing), 'transaction')} "
            f"from before the start. {self._causes.get(pod, '')}"
        ).strip()
        log("warning-given", message=behind)
        return Freshness(until, behind)

    @contextmanager
    def naming_blockers(self) -> Iterator[None]:
        """Add the blockers to a failure. DDL that waits in an applier prevents the instance lock on that member."""
        try:
            yield
        except ServerBusy as error:
            if not self._causes:
                raise
            causes = " ".join(self._causes.values())
            advice = f". No backup was taken. {causes} Try again when it has caught up, or set server=primary."
            raise ServerBusy(error.reason, advice) from error

    def require_possible_clone(self, member: Member) -> None:
        """Raise StepError if transactions are queued behind a blocked one on the member.

        They are already prepared, so a clone would wait five minutes for them and then fail
        (`Clone_Snapshot::wait_for_binlog_prepared_trx` in InnoDB).
        """
        if self._has_queued_commits(member):
            raise StepError(
                f"No backup was taken, because MySQL cannot clone {member.pod} while transactions wait to commit. "
                f"{self._causes[member.pod]} Try again when it has caught up, or set server=primary."
            )

    def _has_queued_commits(self, member: Member) -> bool:
        if member.pod not in self._blocked:
            return False
        with member.session(self._credentials) as connection:
            return bool(query(connection, _QUEUED_COMMITS))

    def _watch(self, members: Sequence[Member]) -> Iterator[tuple[float, dict[Member, int]]]:
        """Yield the elapsed time and the number of transactions that each reachable member lacks."""
        is_logged = False
        for elapsed in poll_with_backoff(WAIT_SECONDS, interval=0.1, max_interval=1):
            missing = {}
            for member in members:
                with suppress(Temporary):
                    missing[member] = len(self._committed - self._executed(member))
            yield elapsed, missing
            if elapsed >= FIRST_CHOICE_SECONDS and not is_logged:
                lags = (f"{member.pod} lacks {counted(count, 'transaction')}" for member, count in missing.items())
                log("backup-source-awaited", missing=", ".join(lags))
                is_logged = True

    def _executed(self, member: Member) -> GtidSet:
        with member.session(self._credentials, read_timeout=ANSWER_SECONDS) as connection:
            return executed(connection)

    def _record_cause(self, member: Member) -> None:
        activity = read_member(member, self._credentials)
        if any(each.runs_ddl and each.owner is Owner.REPLICATION for each in activity.sessions.values()):
            self._applying_ddl.add(member.pod)
        if activity.error:
            cause = f"The sessions of {member.pod} could not be read: {activity.error.rstrip('.')}."
        elif blockers := [str(each) for each in activity.applier_blockers]:
            self._blocked.add(member.pod)
            cause = f"The applier of {member.pod} was blocked by {join_names(blockers, _MOST_BLOCKERS)}."
        else:
            cause = f"No session blocked the applier of {member.pod}."
        self._causes[member.pod] = cause
        log("warning-given", message=f"{member.pod} has not caught up in {WAIT_SECONDS:.0f} s. {cause}")

    def _complete_until(self, pod: str, held: GtidSet) -> datetime:
        """Return the commit time of the first transaction that is not in `held`, or an earlier time."""
        found = first_commit(self._primary.address, self._credentials, held)
        if not found and (member := self._topology.member_in_pod(pod)):
            # The primary may have purged that transaction. Members commit in order, so the last applied one is older.
            with suppress(StepError):
                for own_log in read_logs({pod: member.address}, self._credentials):
                    # Each primary takes its own block of GTIDs, so the last transaction need not have the highest.
                    ends = GtidSet.of(Gtid(own_log.group, last) for _, last in held.parts.get(own_log.group, ()))
                    found = max(read_commits(own_log, self._credentials, ends).values(), default=None)
        return (found or _UNKNOWN_TIME).replace(microsecond=0)
