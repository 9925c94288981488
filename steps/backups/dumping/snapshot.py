"""A consistent snapshot shared by several connections, taken without blocking clients.

One connection takes the instance backup lock, which blocks DDL and account changes but allows reads and writes. Each
reader then starts a transaction with a consistent snapshot. If the server committed nothing while these transactions
started, all readers see the same data, with a known GTID set. Otherwise all readers try again. On a busy secondary, a
short hold of the applier makes that pause. On a busy primary, new writes are delayed for it (see `write_pause`).

A commit has four stages: the session owns a GTID, writes to the binary log, makes its rows visible, and then moves the
GTID from `gtid_owned` to `gtid_executed`. So an unchanged `gtid_executed` alone does not prove what a snapshot sees.
Every attempt checks that no transaction was between the last two stages, and none relies on a hold or a pause.

The global read lock, the usual method, is never acquired. Its flush makes every new statement on a table wait for the
longest-running statement, even after the lock request has timed out.
"""

import json
import re
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import partial
from typing import Any, NamedTuple

lazy import mysql.connector

from steps.backups.dump_format.row_reader import set_up_session
from steps.backups.dumping.applier_hold import ApplierHold, applier_hold_at, next_gtid
from steps.backups.dumping.watchdog import SnapshotLost, mark_sessions, watch_snapshot
from steps.backups.dumping.write_pause import NewSession, try_in_write_pause
from steps.clients.mysql.connection import Connection, Credentials, query, session
from steps.clients.mysql.gtid import Gtid, GtidSet
from steps.clients.mysql.held_gtids import executed
from steps.clients.mysql.version import version_or_zero
from steps.core.errors import StepError, Temporary
from steps.core.log import log
from steps.core.polling import poll

LOCK_TIMEOUT_SECONDS = 30
"""Default timeout for running DDL to finish. The same timeout applies to a table that a client has locked."""
BLOCKING_SECONDS = 1
"""Timeout per lock attempt. It is short because a waiting request blocks later ones."""
HOLD_SECONDS = 1
"""Longest hold of a secondary's applier. The server enforces it, because the holding connection is idle.

With its default threshold, flow control would need 25,000 transactions in this time.
"""
HOLD_ATTEMPTS = 10
_LEAD_SECONDS = 0.1
"""Time by which a hold is placed ahead of the applier, so that the applier has not passed it when it arrives."""
GAP_SECONDS = 60.0
"""Timeout for finding a pause between commits on a server whose applier cannot be held.

Each time a twelfth of the timeout passes without success, the number of readers is halved.
"""
_FIRST_PAUSE_SECONDS = 0.5
"""Time without success after which writes are paused. They are paused again whenever the elapsed time has doubled."""
_RETRY_SECONDS = 0.005
"""Pause between attempts, each of which takes the lock of the binary log."""
READ_TIMEOUT_SECONDS = 1800.0
IDLE_TIMEOUT_SECONDS = 900
"""Idle time after which the server closes the connection that holds the instance lock.

If the step's node is lost, this timeout releases the lock. Otherwise the lock would block DDL, and therefore a
secondary's applier, until TCP keepalive expires after two hours. The timeout is long enough for the step to finish
retrying a failed S3 write without losing the lock.
"""


RUNS_XA_COMMIT = """
EXISTS (SELECT 1 FROM performance_schema.threads WHERE processlist_info RLIKE 'XA[[:space:]]+COMMIT')
"""
"""SQL condition for a commit that even an exact `log_status` does not wait for."""

_BEGIN = "START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY"
_LOG_STATUS = "SELECT LOCAL FROM performance_schema.log_status"
_EXECUTED = "SELECT @@global.gtid_executed"
_NO_GTID_OWNED = "SELECT @@global.gtid_owned = '' AND @@gtid_mode = 'ON'"
_IS_SECONDARY = """
SELECT 1 FROM performance_schema.replication_group_members WHERE member_id = @@server_uuid AND member_role = 'SECONDARY'
"""
_COMMITTING = """
SELECT @@global.gtid_owned <> '' OR IF(@@gtid_mode = 'ON', 0, (SELECT variable_value > 0
  FROM performance_schema.global_status WHERE variable_name = 'Ongoing_anonymous_transaction_count'))
"""
_COMMITTING_XA = f"SELECT @@global.gtid_owned <> '' AND {RUNS_XA_COMMIT}"
_WAITING_BEFORE_LOG = """
SELECT processlist_id FROM performance_schema.threads WHERE name RLIKE '^thread/sql/(replica|slave)_'
  AND processlist_state IN ('Waiting for table metadata lock', 'Waiting for preceding transaction to commit')
"""
_NewHold = Callable[[], AbstractContextManager[ApplierHold]]


class ServerBusy(Temporary):
    """No snapshot could be taken because of running DDL or frequent commits.

    `reason` holds the error message without the backup-specific advice.
    """

    def __init__(self, reason: str, advice: str = "") -> None:
        super().__init__(reason + advice)
        self.reason = reason


@dataclass(frozen=True)
class Snapshot:
    """A consistent snapshot of a server.

    Attributes:
        control: Connection that holds the instance lock. It is outside the snapshot and is used to read definitions,
            which the lock keeps stable.
        readers: Connections that read from the snapshot.
        server: Server UUID.
        user: Name of the connected user.
        gtid_executed: GTID set of the snapshot.
        binlog_file: Binary log file at the time of the snapshot.
        binlog_position: Position in that file.
        begin: Time of the snapshot.
        partial_revokes: Value of the server's partial_revokes variable.
        locked_at: `time.monotonic()` when the instance lock was granted.
        has_changed: For a snapshot without that lock, returns whether DDL has changed the definitions.
    """

    control: Connection
    readers: list[Connection]
    server: str
    version: str
    hostname: str
    user: str
    gtid_executed: str
    binlog_file: str
    binlog_position: int
    begin: datetime
    partial_revokes: bool
    locked_at: float = 0.0
    has_changed: Callable[[], bool] | None = None

    def check(self) -> None:
        """Raise Temporary if the connection that held the instance lock was lost."""
        if not self.control.is_connected():
            raise Temporary(
                "The connection that held the instance lock was lost, so table definitions may have changed."
            )

    def unlock(self) -> None:
        """Release the instance lock early. The readers keep their snapshot, but DDL can then change their tables.

        Raises:
            Temporary: The lock had already been lost, or there was none and DDL has run.
        """
        self.check()
        if self.has_changed is None:
            query(self.control, "UNLOCK INSTANCE")
        elif self.has_changed():
            raise SnapshotLost("DDL ran while the definitions were read. Pause the schema changes, and try again.")


class LogStatus(NamedTuple):
    """A server's executed GTID set and binary log position."""

    gtid_executed: str
    file: str
    position: int


@contextmanager
def take_snapshot(
    address: str,
    port: int,
    credentials: Credentials,
    readers: int,
    *,
    what: str,
    lock_timeout: float = LOCK_TIMEOUT_SECONDS,
    watch: bool = False,
    definitions: Callable[[Connection], object] | None = None,
) -> Iterator[Snapshot]:
    """Hold a consistent snapshot of a server until the block ends.

    Args:
        credentials: An account with the RELOAD and BACKUP_ADMIN privileges. On a busy server, it needs
            SESSION_VARIABLES_ADMIN to hold the applier, or LOCK TABLES to pause writes.
        readers: Number of snapshot connections. Fewer are used if no gap between commits is long enough for all.
        what: Name of the server, for messages.
        lock_timeout: Seconds to wait for running DDL.
        watch: Whether to end the snapshot with `SnapshotLost` if it blocks the server. Set it for a live cluster.
        definitions: Returns a value that DDL changes. It replaces the instance lock, so that the account needs only
            REPLICATION CLIENT. Call `Snapshot.unlock` after reading the definitions, to check them.

    Raises:
        Temporary: The server is unreachable, DDL blocked the instance lock, or there was no gap between commits.
    """
    with ExitStack() as stack:

        def connect() -> Connection:
            connection = stack.enter_context(
                session(address, port, credentials, what=what, read_timeout=READ_TIMEOUT_SECONDS, timeout=10)
            )
            set_up_session(connection)
            return connection

        control = connect()
        workers = [connect() for _ in range(readers)]
        for worker in workers:
            # Use REPEATABLE READ, because at other isolation levels WITH CONSISTENT SNAPSHOT is ignored.
            query(worker, "SET SESSION transaction_isolation = 'REPEATABLE-READ'")
        query(control, f"SET SESSION wait_timeout = {IDLE_TIMEOUT_SECONDS}, information_schema_stats_expiry = 0")
        uuid, version, hostname, user, partial_revokes = query(
            control, "SELECT @@server_uuid, @@version, @@hostname, SUBSTRING_INDEX(USER(), '@', 1), @@partial_revokes"
        )[0]
        if watch:
            stack.enter_context(watch_snapshot(address, port, credentials, what, mark_sessions([control, *workers])))
        if definitions:
            before = definitions(control)
        else:
            lock_instance(control, lock_timeout, what)
        locked_at = time.monotonic()
        # An account that cannot take the instance lock cannot read `log_status` either, or hold an applier.
        is_privileged = not definitions
        exact = is_privileged and has_exact_log_status(str(version))
        hold = partial(applier_hold_at, address, port, credentials, what=what, seconds=HOLD_SECONDS)
        status = _begin_all(control, workers, hold, exact=exact) if is_privileged else None
        if status is None:
            status_sql = _LOG_STATUS if is_privileged else binlog_status_sql(control)
            new_session = partial(session, address, port, credentials, what=what)
            status = _begin_between_commits(workers, status_sql, what, new_session, exact=exact)
        yield Snapshot(
            control=control,
            readers=workers,
            server=str(uuid),
            version=str(version),
            hostname=str(hostname),
            user=str(user),
            gtid_executed=status.gtid_executed,
            binlog_file=status.file,
            binlog_position=status.position,
            begin=datetime.now(UTC),
            partial_revokes=bool(partial_revokes),
            locked_at=locked_at,
            has_changed=(lambda: definitions(control) != before) if definitions else None,
        )


def has_exact_log_status(version: str) -> bool:
    """Return whether a query on `performance_schema.log_status` waits for all logged transactions to commit.

    It does in 8.0.44, 9.6.0 and 9.7.4 (`wait_for_prep_xids` in sql/log_resource.cc), but not in 8.4 or 9.0.
    No version waits for the second phase of an XA transaction.
    """
    server = version_or_zero(version)
    return server.series >= (9, 6) or (server.series == (8, 0) and server.patch >= 44)


def _read_log_status(control: Connection) -> LogStatus:
    return _parse_status(query(control, _LOG_STATUS)[0])


def _parse_status(row: Sequence[Any]) -> LogStatus:
    if len(row) > 1:  # The result of `binlog_status_sql`. That of `log_status` is one JSON document.
        return LogStatus(row[4].replace("\n", ""), row[0], row[1])
    status = json.loads(row[0])
    gtids = str(status["gtid_executed"]).replace("\n", "")
    return LogStatus(gtids, str(status.get("binary_log_file", "")), int(status.get("binary_log_position", 0)))


def binlog_status_sql(connection: Connection) -> str:
    """Return the statement that shows the file, the position, the two filters and the GTID set of the binary log."""
    return "SHOW BINARY LOG STATUS" if (connection.server_version or ()) >= (8, 2) else "SHOW MASTER STATUS"


def _begin(worker: Connection) -> None:
    query(worker, _BEGIN)


def _has_committed_all_logged(control: Connection, hold: ApplierHold | None) -> bool:
    """Return whether every transaction that was in the binary log before this call has been committed."""
    owned = query(control, "SELECT @@global.gtid_owned")[0][0]
    if not owned:
        return True
    # MySQL prints no separator between a thread's ID and the next UUID.
    owners = re.findall(r"#(\d+)", re.sub(r"[0-9a-f]{8}-", ",", owned))
    # A blocked applier owns its GTIDs for as long as it waits, but has not logged those transactions yet.
    waiting = {str(thread) for (thread,) in query(control, _WAITING_BEFORE_LOG)}
    if hold:  # It owns a GTID, but never commits.
        waiting.add(str(hold.session_id))
    return waiting.issuperset(owners)


def _begin_together(
    control: Connection, workers: list[Connection], hold: ApplierHold | None, *, exact: bool
) -> LogStatus | None:
    """Try for `HOLD_SECONDS` to start all snapshots in one pause between commits, which takes several round trips.

    The snapshots are identical under two conditions: every logged transaction was committed before the first snapshot
    started, and the log did not grow until the last snapshot had started.
    """
    with ThreadPoolExecutor(len(workers)) as pool:
        for _ in poll(HOLD_SECONDS, interval=_RETRY_SECONDS):
            before = _read_log_status(control)
            has_waited_for_all = exact and not query(control, _COMMITTING_XA)[0][0]
            if has_waited_for_all or _has_committed_all_logged(control, hold):
                list(pool.map(_begin, workers))
                if _read_log_status(control) == before:
                    return before
    return None


def _begin_all(control: Connection, workers: list[Connection], new_hold: _NewHold, *, exact: bool) -> LogStatus | None:
    """Start the snapshots of all readers, holding a secondary's applier if necessary. Return None if that fails."""
    if status := _begin_together(control, workers, None, exact=exact):
        return status
    for _ in range(HOLD_ATTEMPTS):
        # A primary's own transactions ignore a hold, and a new primary's clients wait for its applier.
        if not query(control, _IS_SECONDARY):
            return None
        try:
            with new_hold() as hold:
                _hold_ahead(control, hold)
                if status := _begin_together(control, workers, hold, exact=exact):
                    return status
        except StepError as error:  # The snapshot may still succeed without a hold.
            log("applier-not-held", reason=str(error))
        time.sleep(HOLD_SECONDS)  # Let the applier catch up, so that the delays of several holds do not add up.
    return None


def _hold_ahead(control: Connection, hold: ApplierHold) -> None:
    """Place a hold on the transaction that the applier will reach in about `_LEAD_SECONDS`."""
    earlier = executed(control)
    time.sleep(_LEAD_SECONDS)
    later = executed(control)
    if coming := next_gtid(earlier, later):  # Otherwise the applier pauses by itself.
        hold.stop_before(Gtid(coming.source, coming.number + len(later - earlier)))
        log("applier-held", before=str(hold.gtid), max_seconds=HOLD_SECONDS)


def _in_one_request(connection: Connection, *statements: str) -> list[Any]:
    """Run statements without a round trip between them, and return the rows of each."""
    with closing(connection.cursor()) as cursor:
        cursor.execute("; ".join(statements))
        return [rows for _, rows in cursor.fetchsets()]


def _begin_in_one_request(worker: Connection, status_sql: str, *, exact: bool) -> LogStatus | None:
    """Start a snapshot under the conditions of `_begin_together`, in a pause that can be shorter than a round trip."""
    # An exact status waits for the logged transactions, except for the second phase of an XA transaction.
    committing_sql = _COMMITTING_XA if exact else _COMMITTING
    [before], [(committing,)], _, [after] = _in_one_request(worker, status_sql, committing_sql, _BEGIN, status_sql)
    return _parse_status(before) if committing == 0 and before == after else None


def begin_at_gtids(reader: Connection, *, exact: bool) -> GtidSet | None:
    """Start a snapshot, and return its GTID set if that is certain. This does not need the binary log to stand still.

    The snapshot sees all that was executed before it, and only what is owned or executed after it. A group of commits
    gets its GTIDs only after it has flushed the redo log, so even a saturated server has moments without an owner.

    Args:
        exact: Whether to make such a moment with a query on `log_status`. See `has_exact_log_status`.
    """
    finish_commits = [_LOG_STATUS] if exact else []
    results = _in_one_request(reader, *finish_commits, _EXECUTED, _BEGIN, _NO_GTID_OWNED, _EXECUTED)
    [(before,)], _, [(has_no_owner,)], [(after,)] = results[len(finish_commits) :]
    return GtidSet.parse(before) if has_no_owner and before == after else None


def _begin_and_find_position(worker: Connection, status_sql: str, *, exact: bool) -> LogStatus | None:
    """Start a snapshot with `begin_at_gtids`. Its position is that of the first logged transaction that it lacks."""
    start = _parse_status(query(worker, status_sql)[0])
    gtids = begin_at_gtids(worker, exact=exact)
    if gtids is None:
        return None
    try:
        events = query(worker, "SHOW BINLOG EVENTS IN %s FROM %s", [start.file, start.position])
    except mysql.connector.ProgrammingError:  # The account lacks REPLICATION SLAVE, so it must wait for a pause.
        return None
    for _, position, kind, _, _, text in events:
        # The text of such an event is SET @@SESSION.GTID_NEXT= 'GTID'.
        if kind.startswith("Gtid") and not gtids.contains(GtidSet.parse(text.split("'")[1])):
            return LogStatus(str(gtids), start.file, position)
    return None  # The log was rotated, or the server has paused. The next attempt handles both.


def _begin_between_commits(
    workers: list[Connection], status_sql: str, what: str, new_session: NewSession, *, exact: bool
) -> LogStatus:
    """Start the snapshots in a gap between commits. If none can be made, remove readers from `workers`."""
    begin = partial(_begin_in_one_request, status_sql=status_sql, exact=exact)
    gap_timeout = GAP_SECONDS / 12
    halve_at = gap_timeout
    pause_at = _FIRST_PAUSE_SECONDS
    with ThreadPoolExecutor(len(workers)) as pool:

        def begin_shared() -> LogStatus | None:
            first, *others = pool.map(begin, workers)
            return first if all(other == first for other in others) else None

        for elapsed in poll(GAP_SECONDS, interval=_RETRY_SECONDS):
            if elapsed > halve_at and len(workers) > 1:
                halve_at = elapsed + gap_timeout
                _halve(workers, what)
            status = begin_shared()
            if status is None and elapsed > pause_at:  # The server has no gaps of its own.
                pause_at = 2 * elapsed
                status = try_in_write_pause(begin_shared, new_session)
            if status is None and len(workers) == 1:  # A single reader needs no gap that it shares with others.
                status = _begin_and_find_position(workers[0], status_sql, exact=exact)
            if status:
                return status
    raise ServerBusy(
        f"{what} always had a commit in progress: no consistent snapshot could be taken in {GAP_SECONDS:.0f} s",
        ". Grant RELOAD and LOCK TABLES to the account, so that it can pause writes, or try again when the write load "
        "is lower. In a cluster, read a secondary (server=secondary).",
    )


def _halve(workers: list[Connection], what: str) -> None:
    kept = len(workers) // 2
    for worker in workers[kept:]:
        query(worker, "COMMIT")
    del workers[kept:]
    log("readers-reduced", used=kept, reason=f"{what} commits too frequently to synchronize more connections")


def lock_instance(control: Connection, timeout: float, what: str) -> None:
    """Take the instance backup lock once no DDL is running. New DDL can run between attempts.

    Raises:
        ServerBusy: DDL blocked the lock for `timeout` seconds.
    """
    query(control, f"SET SESSION lock_wait_timeout = {BLOCKING_SECONDS}")
    for _ in poll(timeout, interval=BLOCKING_SECONDS):
        try:
            query(control, "LOCK INSTANCE FOR BACKUP")
            # Restore the long lock timeout, because later reads on this connection may wait for a client's LOCK TABLES.
            # The `control` connection later reads table rows, to detect the time zone of stored generated columns.
            query(control, f"SET SESSION lock_wait_timeout = {LOCK_TIMEOUT_SECONDS}")
            return
        except mysql.connector.Error as error:
            if error.errno != mysql.connector.errorcode.ER_LOCK_WAIT_TIMEOUT:
                raise
            last_error = error
    raise ServerBusy(
        f"A statement on {what} has been changing tables or accounts for {timeout:.0f} s",
        ". No backup was taken, and the statement was not interrupted. Wait for it to finish, or increase "
        "lock-timeout.",
    ) from last_error
