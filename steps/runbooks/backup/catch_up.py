"""Waits until a backup's source has what was committed at the start, and determines the time of the backup's data."""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from datetime import UTC, datetime

from steps.backups.binlogs.commits import read_commits
from steps.backups.binlogs.first_commit import first_commit
from steps.backups.binlogs.members import read_logs
from steps.backups.dump_format.freshness import Freshness
from steps.clients.mysql.connection import Credentials
from steps.clients.mysql.gtid import Gtid, GtidSet
from steps.clients.mysql.held_gtids import ANSWER_SECONDS, executed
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
_UNKNOWN_TIME = datetime.fromtimestamp(0, UTC)


class CatchUp:
    """Compares members with the transactions that the primary had committed when this object was created."""

    def __init__(self, topology: Topology, credentials: Credentials) -> None:
        assert topology.primary is not None
        self._topology = topology
        self._primary = topology.primary
        self._credentials = credentials
        self._causes: dict[str, str] = {}
        # Read the clock first, so that the GTID set has everything up to that time.
        self._started = datetime.now(UTC).replace(microsecond=0)
        self._committed = self._executed(self._primary)

    def wait_for_one(self, members: Sequence[Member], *, insist: bool, may_read_primary: bool) -> Member:
        """Return the first member that has caught up, or after the timeout, the primary.

        Args:
            insist: Whether to accept only the first of `members` until the timeout.

        Raises:
            StepError: None has caught up, and the primary may not be read.
        """
        for elapsed, missing in self._watch(members):
            best = min(missing, key=missing.__getitem__, default=members[0])
            if missing.get(best):
                continue
            first_choice_lags = bool(missing.get(members[0]))
            is_worth_waiting = insist or elapsed < FIRST_CHOICE_SECONDS
            if not (first_choice_lags and is_worth_waiting):
                break
        if not missing.get(best):
            return best
        self._record_cause(best)
        cluster = self._topology.cluster
        lag = (
            f"{best.pod} lacks {counted(missing[best], 'transaction')} from before the start. {self._causes[best.pod]}"
        )
        if not may_read_primary:
            raise StepError(
                f"No backup was taken, because {lag} Try again when it has caught up, or set server=primary.",
                advice=[check_cluster(cluster, f"{best.pod} is behind the primary.")],
            )
        reason = f"The backup reads the primary, because no secondary has caught up: {lag}"
        log("warning-given", message=reason)
        offer(check_cluster(cluster, reason))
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
        if activity.error:
            cause = f"The sessions of {member.pod} could not be read: {activity.error.rstrip('.')}."
        elif blockers := [str(each) for each in activity.applier_blockers]:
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
