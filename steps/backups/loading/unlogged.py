"""Loads rows without binary logging into a server that the other members will clone.

This avoids writing every row a second time and certifying it. However, such rows reach another server only through a
clone that is taken after they are written. Three safeguards ensure that no member lacks them:

1. The binary log is purged first, so a new member must clone, even if the restore is interrupted.
2. A transaction commits only if the server is still the only member. Otherwise it is repeated with binary logging,
   which then stays on.
3. Each unlogged transaction inserts a marker row, and a logged statement deletes them all at the end. A member that
   missed a transaction cannot apply the deletion (error 1032) and leaves the group, instead of serving incomplete
   tables.
"""

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from steps.clients.mysql.connection import Connection, query
from steps.cluster.destruction.work_tables import drop_work_tables
from steps.cluster.state.restores.state import SCHEMA
from steps.core.log import log

MARKERS = "restore_unlogged"
PURGE_ATTEMPTS, PURGE_PAUSE_SECONDS = 10, 0.2
"""Number of PURGE BINARY LOGS attempts, and the pause between them.

Retries are needed because the statement skips a file while the binlog archiver is still reading it.
"""

IsAlone = Callable[[], bool]
"""A thread-safe callback that returns whether rows may be loaded without binary logging.

Once it has returned False, it always returns False.
"""


class NotAlone(Exception):
    """Signals that a transaction was rolled back and must be repeated with binary logging enabled."""


def never_alone() -> bool:
    """Return False, so that all rows are written to the binary log."""
    return False


@contextmanager
def unlogged_load(connection: Connection, is_alone: IsAlone) -> Iterator[IsAlone]:
    """Yield a function that returns whether transactions may run without binary logging.

    The marker rows are deleted at the end of the block, but kept after an error.
    """
    if is_alone() and _prepare(connection):
        log("binlog-skipped")
        yield is_alone
    else:
        yield never_alone
    if query(connection, f"SHOW TABLES IN {SCHEMA} LIKE '{MARKERS}'"):
        query(connection, f"DELETE FROM {SCHEMA}.{MARKERS}")
        drop_work_tables(connection, MARKERS)


def _prepare(connection: Connection) -> bool:
    # Write one transaction before purging the binary log, so that every existing clone lacks a purged GTID.
    # A server that lacks a purged transaction cannot catch up from the binary log, and must clone again.
    # CREATE TABLE IF NOT EXISTS is written to the binary log even if the table exists.
    query(connection, f"CREATE TABLE IF NOT EXISTS {SCHEMA}.{MARKERS} (id BIGINT AUTO_INCREMENT PRIMARY KEY)")
    return purge_binary_logs(connection)


def mark_transaction(connection: Connection, is_alone: IsAlone) -> None:
    """Insert a marker row into an unlogged transaction, so that a member that misses it can be detected later.

    Raises:
        NotAlone: The binary log is now needed, so the transaction was rolled back.
    """
    query(connection, f"INSERT INTO {SCHEMA}.{MARKERS} VALUES ()")
    if not is_alone():
        query(connection, "ROLLBACK")
        raise NotAlone


def purge_binary_logs(connection: Connection) -> bool:
    """Purge the binary logs so that new members must clone. Return whether all files were purged.

    The operator uses clone only if MySQL Shell refuses incremental recovery (``join_instance`` in 9.1.0-2.2.2). MySQL
    Shell does so if the required transactions have been purged (``validate_incremental_recovery``).
    """
    query(connection, "FLUSH LOCAL BINARY LOGS")
    newest = query(connection, "SHOW BINARY LOGS")[-1][0]
    for _ in range(PURGE_ATTEMPTS):
        query(connection, "PURGE BINARY LOGS TO %s", [newest])
        if query(connection, "SHOW BINARY LOGS")[0][0] == newest:
            return True
        time.sleep(PURGE_PAUSE_SECONDS)
    return False
