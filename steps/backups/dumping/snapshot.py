"""A consistent snapshot shared by several connections, taken without blocking clients.

One connection takes the instance backup lock, which blocks DDL and account changes but allows reads and writes. Each
reader then starts a transaction with a consistent snapshot. If the server committed nothing while these transactions
started, all readers see the same data, with a known GTID set. Otherwise all readers try again. A short pause between
two commits is enough for an attempt to succeed.

`FLUSH TABLES WITH READ LOCK`, the usual method, is avoided. It makes every new statement on a table wait for the
longest-running statement, even after the lock request has timed out.
"""

from __future__ import annotations

import json
import re
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import NamedTuple

from steps.backups.dump_format.row_reader import set_up_session
from steps.backups.dumping.watchdog import SnapshotLost, mark_sessions, watch_snapshot
from steps.clients.mysql.connection import Connection, Credentials, query, session
from steps.core.errors import Temporary
from steps.core.log import log
from steps.core.polling import poll

LOCK_TIMEOUT_SECONDS = 30
"""Default timeout for running DDL to finish. The same timeout applies to a table that a client has locked."""
BLOCKING_SECONDS = 1
"""Timeout per lock attempt. It is short because a waiting request blocks later ones."""
GAP_SECONDS = 60.0
"""Timeout for finding a pause between commits in which all readers can start their snapshots.

Each time a twelfth of the timeout passes without success, the number of readers is halved.
"""
READ_TIMEOUT_SECONDS = 1800.0
IDLE_TIMEOUT_SECONDS = 900
"""Idle time after which the server closes the connection that holds the instance lock.

If the step's node is lost, this timeout releases the lock. Otherwise the lock would block DDL, and therefore a
secondary's applier, until TCP keepalive expires after two hours. The timeout is long enough for the step to finish
retrying a failed S3 write without losing the lock.
"""


_BEGIN = "START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY"
_COMMITTING = """
SELECT @@global.gtid_owned <> '' OR IF(@@gtid_mode = 'ON', 0, (SELECT variable_value > 0
  FROM performance_schema.global_status WHERE variable_name = 'Ongoing_anonymous_transaction_count'))
"""
_WAITING_BEFORE_LOG = """
SELECT processlist_id FROM performance_schema.threads WHERE name RLIKE '^thread/sql/(replica|slave)_'
  AND processlist_state IN ('Waiting for table metadata lock', 'Waiting for preceding transaction to commit')
"""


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
        credentials: An account with the RELOAD and BACKUP_ADMIN privileges.
        readers: Number of snapshot connections. Fewer are used if the server commits too frequently.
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
        exact = has_exact_log_status(str(version))
        status = _begin_between_commits(control, workers, what, exact=exact, is_locked=not definitions)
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
    """
    number = tuple(int(part) for part in re.findall(r"\d+", version)[:3])
    return number >= (9, 6) or (8, 0, 44) <= number < (8, 1)


def _read_log_status(control: Connection) -> LogStatus:
    status = json.loads(query(control, "SELECT LOCAL FROM performance_schema.log_status")[0][0])
    gtids = str(status["gtid_executed"]).replace("\n", "")
    return LogStatus(gtids, str(status.get("binary_log_file", "")), int(status.get("binary_log_position", 0)))


def binlog_status_sql(connection: Connection) -> str:
    """Return the statement that shows the file, the position, the two filters and the GTID set of the binary log."""
    return "SHOW BINARY LOG STATUS" if (connection.server_version or ()) >= (8, 2) else "SHOW MASTER STATUS"


def _begin(worker: Connection) -> None:
    query(worker, _BEGIN)


def _begin_in_one_request(worker: Connection) -> LogStatus | None:
    """Start a snapshot, and return its position if that is exact. The gap can be shorter than a network round trip."""
    status = binlog_status_sql(worker)
    with closing(worker.cursor()) as cursor:
        cursor.execute(f"{status}; {_COMMITTING}; {_BEGIN}; {status}")
        [before], [(committing,)], _, [after] = (rows for _, rows in cursor.fetchsets())
    return LogStatus(before[4].replace("\n", ""), *before[:2]) if committing == 0 and before == after else None


def _has_committed_all_logged(control: Connection) -> bool:
    """Return whether every transaction that was in the binary log before this call has been committed."""
    owned = query(control, "SELECT @@global.gtid_owned")[0][0]
    if not owned:
        return True
    # MySQL prints no separator between a thread's ID and the next UUID.
    owners = re.findall(r"#(\d+)", re.sub(r"[0-9a-f]{8}-", ",", owned))
    # A blocked applier owns its GTIDs for as long as it waits, but has not logged those transactions yet.
    waiting = {str(thread) for (thread,) in query(control, _WAITING_BEFORE_LOG)}
    return waiting.issuperset(owners)


def _begin_between_commits(
    control: Connection, workers: list[Connection], what: str, *, exact: bool, is_locked: bool = True
) -> LogStatus:
    """Start all snapshot transactions in a gap between commits, and return the log status at that point.

    A transaction is written to the binary log before it becomes visible. The snapshots are therefore identical under
    two conditions: every logged transaction was committed before the first snapshot started, and the log did not grow
    until the last snapshot had started.
    """
    gap_timeout = GAP_SECONDS / 12
    halve_at = gap_timeout
    with ThreadPoolExecutor(len(workers)) as pool:
        for elapsed in poll(GAP_SECONDS, interval=0):
            if elapsed > halve_at and len(workers) > 1:
                halve_at = elapsed + gap_timeout
                for worker in workers[len(workers) // 2 :]:
                    query(worker, "COMMIT")
                del workers[len(workers) // 2 :]
                log(
                    "readers-reduced",
                    used=len(workers),
                    reason=f"{what} commits too frequently to synchronize more connections",
                )
            if not is_locked:
                if len(found := set(pool.map(_begin_in_one_request, workers))) == 1 and (status := found.pop()):
                    return status
                continue
            before = _read_log_status(control)
            if exact or _has_committed_all_logged(control):
                list(pool.map(_begin, workers))
                if _read_log_status(control) == before:
                    return before
    raise ServerBusy(
        f"{what} commits too frequently: no consistent snapshot could be taken in {GAP_SECONDS:.0f} s",
        f". {'Back up from a secondary (server=secondary), or' if is_locked else 'Try'} when the write load is lower.",
    )


def lock_instance(control: Connection, timeout: float, what: str) -> None:
    """Take the instance backup lock once no DDL is running. New DDL can run between attempts.

    Raises:
        ServerBusy: DDL blocked the lock for `timeout` seconds.
    """
    import mysql.connector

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
