"""Opens a read view on every member at exactly the same GTID set.

The primary's view starts between two commits, which gives it a known GTID set. Under load, the secondaries would pass
that set before anyone could look, so their appliers are held twice: ahead of the primary's view, and then just after
its last transaction. The holds only make success likely. The proof is each member's log status, which must show the
same set before and after its view starts. Otherwise all members try again.

Each member also holds the instance lock, so its table definitions are those of the view. The primary takes the lock
first, which keeps DDL from reaching the appliers.
"""

import json
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from typing import Any

lazy import mysql.connector

from steps.backups.binlogs.members import parse_owned
from steps.backups.dump_format.row_reader import SESSION_SQL
from steps.backups.dumping.applier_hold import ApplierHold, applier_hold, next_gtid
from steps.backups.dumping.snapshot import (
    LOCK_TIMEOUT_SECONDS,
    READ_TIMEOUT_SECONDS,
    RUNS_XA_COMMIT,
    ServerBusy,
    begin_at_gtids,
    has_exact_log_status,
    lock_instance,
)
from steps.backups.dumping.watchdog import mark_sessions, read_waiters, watch_snapshot
from steps.backups.dumping.write_pause import try_in_write_pause
from steps.clients.mysql.connection import SERVER_PORT, Connection, Credentials, query, translate_error
from steps.clients.mysql.gtid import Gtid, GtidSet
from steps.clients.mysql.held_gtids import executed, wait_for_gtids
from steps.cluster.state.topology import Member
from steps.core.errors import Temporary
from steps.core.log import log
from steps.core.polling import now, poll

ALIGN_SECONDS = 5.0
"""Time after which no further attempt starts, so that DDL can run."""
HOLD_SECONDS = 0.5
"""Time limit of each wait during which an applier may be held without making progress."""
CATCH_UP_SECONDS = 30
IDLE_TIMEOUT_SECONDS = 120
"""Idle time after which a server releases the view and the instance lock, in case the step's node is lost."""
MAX_WORKERS = 1024
"""The maximum of `replica_parallel_workers`."""

_STATUS = "SELECT LOCAL FROM performance_schema.log_status"
_BEGIN = "START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY"


@dataclass(frozen=True)
class Reader:
    """The connection that has a member's read view. `workers` is the number of the member's applier threads."""

    member: Member
    connection: Connection
    workers: int

    def executed(self) -> GtidSet:
        return executed(self.connection)

    def unlock_tables(self) -> None:
        """Release the tables' metadata locks. Raise Temporary if the view's transaction has ended."""
        try:
            query(self.connection, "ROLLBACK TO SAVEPOINT unlocked")
        except mysql.connector.Error as error:
            raise Temporary(f"The read view of {self.member.pod} was lost.") from error

    def begin(self, held: Gtid | None = None) -> GtidSet | None:
        """Start a read view and return its GTID set, or None if a transaction may have committed meanwhile."""
        owned = "@@global.gtid_owned"
        if has_exact_log_status(self.member.version):  # The status has waited for all other commits.
            owned = f"IF({RUNS_XA_COMMIT}, {owned}, '')"
        # The statements share one round trip, because a busy primary has only short gaps between commits.
        rows: list[Any] = []
        for result in self.connection.cmd_query_iter(f"{_STATUS}; SELECT {owned}; {_BEGIN}; {_STATUS}"):
            if "columns" in result:
                rows.append(self.connection.get_rows()[0][0][0])
        before, owners, after = rows
        committing = parse_owned(owners)
        if held:
            # The held transaction and those that wait behind it have owners, but cannot commit.
            committing -= GtidSet({held.source: ((held.number, held.number + MAX_WORKERS),)})
        return GtidSet.parse(json.loads(before)["gtid_executed"]) if before == after and not committing else None


class Views:
    """The members' read views. The first reader is the primary's."""

    def __init__(
        self, readers: Sequence[Reader], pool: ThreadPoolExecutor, spare: Connection, spare_thread: ThreadPoolExecutor
    ) -> None:
        self.readers, self._pool = readers, pool
        self._spare, self._spare_thread = spare, spare_thread
        self.primary = readers[0].connection
        self._checked_at = now()

    def each[Result](self, read: Callable[[Connection], Result]) -> dict[str, Result]:
        """Call `read` on all members in parallel, and return the results by pod."""

        def read_and_unlock(reader: Reader) -> Result:
            try:
                return read(reader.connection)
            finally:
                reader.unlock_tables()

        results = _on_each(self._pool, self.readers, read_and_unlock)
        return {reader.member.pod: result for reader, result in zip(self.readers, results, strict=True)}

    def look_ahead[Result](self, read: Callable[[Connection], Result]) -> Future[Result]:
        """Start `read` in the background, on a connection to the primary that is outside the read view."""
        return self._spare_thread.submit(read, self._spare)

    def is_blocking(self) -> bool:
        """Return whether DDL waits for the views to end. The members are asked only a few times a second."""
        if now() - self._checked_at < 0.25:
            return False
        self._checked_at = now()
        return any(self.each(lambda connection: read_waiters(connection, [connection.connection_id or 0])).values())


def _on_each[Result](
    pool: ThreadPoolExecutor, readers: Sequence[Reader], work: Callable[[Reader], Result]
) -> list[Result]:
    """Run `work` for each reader in parallel. Raise the first error only after all connections are idle again."""
    futures = [pool.submit(work, reader) for reader in readers]
    for reader, error in zip(readers, [future.exception() for future in futures], strict=True):
        if isinstance(error, mysql.connector.Error):
            raise translate_error(error, reader.member.pod, reader.connection.user) from error
    return [future.result() for future in futures]


@contextmanager
def open_views(members: Sequence[Member], credentials: Credentials) -> Iterator[Views]:
    """Hold read views of one GTID set until the block ends. The first member must be the primary.

    Raises:
        Temporary: A member is unavailable, DDL is running, the members reached no common set, or the watchdog ended the
            views because they blocked a switchover, an applier or another runbook.
    """
    with ExitStack() as stack, ThreadPoolExecutor(len(members)) as pool, ThreadPoolExecutor(1) as spare_thread:
        # The innermost session names the server in errors, and only the primary's connection is used directly.
        readers = [stack.enter_context(_reader(member, credentials)) for member in reversed(members)][::-1]
        spare = stack.enter_context(_connect(members[0], credentials))
        try:
            lock_instance(readers[0].connection, LOCK_TIMEOUT_SECONDS, members[0].pod)
            gtids = _align(readers, credentials, pool)
        except ServerBusy as error:
            raise Temporary(f"{error.reason}.") from error
        for reader in readers:
            query(reader.connection, "SAVEPOINT unlocked")
        log("read-views-opened", members=[member.pod for member in members], gtid_executed=str(gtids))
        yield Views(readers, pool, spare, spare_thread)


@contextmanager
def _connect(member: Member, credentials: Credentials) -> Iterator[Connection]:
    with member.session(credentials, read_timeout=READ_TIMEOUT_SECONDS) as connection:
        query(
            connection,
            f"{SESSION_SQL}, transaction_isolation = 'REPEATABLE-READ', wait_timeout = {IDLE_TIMEOUT_SECONDS}",
        )
        query(connection, f"SET SESSION lock_wait_timeout = {LOCK_TIMEOUT_SECONDS}")
        yield connection


@contextmanager
def _reader(member: Member, credentials: Credentials) -> Iterator[Reader]:
    with _connect(member, credentials) as connection:
        workers = int(query(connection, "SELECT @@replica_parallel_workers")[0][0])
        with watch_snapshot(member.address, SERVER_PORT, credentials, member.pod, mark_sessions([connection])):
            yield Reader(member, connection, workers)


def _interval_count(gtids: GtidSet) -> int:
    return sum(map(len, gtids.parts.values()))


def _align(readers: Sequence[Reader], credentials: Credentials, pool: ThreadPoolExecutor) -> GtidSet:
    """Start the views of all readers at one GTID set, and return that set."""
    earlier = readers[0].executed()
    # A primary's own transactions do not wait for a GTID's owner, so only secondaries can be held.
    held = [reader.member for reader in readers if reader.member.role == "SECONDARY"]
    for attempt, _ in enumerate(poll(ALIGN_SECONDS, interval=0.02)):
        with ExitStack() as stack:
            unprepared = readers[0].executed()
            early, exact = (
                {member.pod: stack.enter_context(applier_hold(member, credentials)) for member in held}
                for _ in range(2)
            )
            # Local transactions can commit out of order on the primary, but a secondary never has such gaps.
            intervals = max(_interval_count(reader.executed()) for reader in readers[1:])
            if early:
                # Placing the holds takes fewer round trips than connecting did, so this lead suits any commit rate.
                committed_meanwhile = len(readers[0].executed() - unprepared)
                lead = committed_meanwhile + min(2 ** (attempt + 1), 256)
                _hold_ahead(readers, list(early.values()), earlier, lead)
            gtids = _begin_on_primary(readers[0], intervals, credentials)
            if gtids is not None and _follow(readers[1:], gtids, next_gtid(earlier, gtids), early, exact, pool):
                return gtids
    raise Temporary(
        "The members did not reach the same GTID set, because a member lags, commits are too frequent, or clients "
        "write to several primaries."
    )


def _hold_ahead(readers: Sequence[Reader], holds: Sequence[ApplierHold], earlier: GtidSet, lead: int) -> None:
    """Hold the appliers `lead` transactions ahead of the primary, and wait until the primary is well past that point.

    The workers of a held applier own the next few GTIDs, so the second hold cannot be placed on those. If the primary
    does not get that far, it commits so rarely that the holds are not needed, and they are released.
    """
    primary = readers[0]
    if coming := next_gtid(earlier, primary.executed()):
        for hold in holds:
            hold.stop_before(Gtid(coming.source, coming.number + lead))
        past = Gtid(coming.source, coming.number + lead + max(reader.workers for reader in readers) + 1)
        if wait_for_gtids(primary.connection, str(past), HOLD_SECONDS):
            return
    for hold in holds:
        hold.release()


def _begin_on_primary(primary: Reader, max_intervals: int, credentials: Credentials) -> GtidSet | None:
    def begin() -> GtidSet | None:
        gtids = primary.begin()
        if gtids is None:  # The binary log of a very busy primary never stands still.
            gtids = begin_at_gtids(primary.connection, exact=has_exact_log_status(primary.member.version))
        return gtids if gtids is not None and _interval_count(gtids) <= max_intervals else None

    for _ in poll(HOLD_SECONDS, interval=0):
        if (gtids := begin()) is not None:
            return gtids
    # A saturated primary always has a commit in progress.
    return try_in_write_pause(begin, partial(primary.member.session, credentials))


def _follow(
    readers: Sequence[Reader],
    gtids: GtidSet,
    following: Gtid | None,
    early: dict[str, ApplierHold],
    exact: dict[str, ApplierHold],
    pool: ThreadPoolExecutor,
) -> bool:
    """Let the other members advance to `gtids`, and return whether all of them started a view of exactly that set."""

    def follow(reader: Reader) -> bool:
        if hold := exact.get(reader.member.pod):
            if following:
                hold.stop_before(following)
            early[reader.member.pod].release()
        try:
            if not _reach(reader, gtids, hold):
                return False
            lock_instance(reader.connection, 0, reader.member.pod)
            return reader.begin(hold.gtid if hold else None) == gtids
        finally:
            if hold:
                hold.release()

    return all(_on_each(pool, readers, follow))


def _reach(reader: Reader, gtids: GtidSet, hold: ApplierHold | None) -> bool:
    """Wait until a member has applied `gtids`. Give up if it makes no progress, because the hold may be the cause."""
    applied = None
    for _ in poll(CATCH_UP_SECONDS, interval=0):
        if wait_for_gtids(reader.connection, gtids, HOLD_SECONDS):
            return True
        previous, applied = applied, reader.executed()
        if applied == previous:
            break
        if hold:
            hold.keep_alive()
    return False
