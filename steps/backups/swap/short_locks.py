"""Runs DDL on live objects with short lock waits, because a waiting request blocks all later clients."""

from collections.abc import Callable, Collection

from steps.backups.loading.rows import Target
from steps.backups.swap.staging import Name, qualified
from steps.clients.mysql.connection import Connection, query
from steps.clients.mysql.error_numbers import DEADLOCK, LOCK_TIMEOUT, cause_number
from steps.cluster.health.named_locks import find_foreign_holder
from steps.cluster.state.restores.state import LOCK
from steps.core.errors import Temporary
from steps.core.log import log
from steps.core.polling import poll_with_backoff

LOCK_WAIT_SECONDS = 1
"""Timeout for each metadata lock. This is the minimum that MySQL allows."""

MAX_PAUSE_SECONDS = 5.0
PATIENCE_SECONDS = 300.0

IDLE_SECONDS = 20
"""Idle timeout of the locking session. It makes the server release the table locks if the step's node fails."""

_SESSION_LOCK = f"{LOCK}.swap"
"""Name of the user-level lock that each `with_short_locks` session holds.

The lock makes a new run wait until the last statement of a killed run has finished.
"""

_LOCK_ERRORS = (LOCK_TIMEOUT, DEADLOCK)


class TryAgain(Exception):
    """Raised by the `work` callback of `with_short_locks` to request a retry in a new session."""


def with_short_locks[Result](target: Target, schemas: Collection[str], work: Callable[[Connection], Result]) -> Result:
    """Call `work` in a new session, and retry whenever it times out waiting for a lock.

    `work` can be interrupted after any statement, so it must be safe to call again.

    Raises:
        Temporary: Other sessions held locks in `schemas` for PATIENCE_SECONDS, or the server is unavailable.
    """
    for _ in poll_with_backoff(PATIENCE_SECONDS, interval=0.5, max_interval=MAX_PAUSE_SECONDS):
        try:
            with target.session() as connection:
                query(connection, f"SET lock_wait_timeout = {LOCK_WAIT_SECONDS}, wait_timeout = {IDLE_SECONDS}")
                _take_session_lock(target, connection)
                return work(connection)
        except TryAgain:
            pass
        except Temporary as error:
            if cause_number(error) not in _LOCK_ERRORS:
                raise
        holders = _lock_holders(target, schemas)
        log("table-locks-awaited", sessions=holders)
    raise Temporary(
        f"The restore could not lock its tables within {PATIENCE_SECONDS:.0f} s. Sessions with locks in "
        f"{', '.join(sorted(schemas))}: {', '.join(holders) or 'none now'}. Wait for their transactions to "
        "end, then run the same restore again. KILL also ends them, but discards their uncommitted changes."
    )


def _take_session_lock(target: Target, connection: Connection) -> None:
    if query(connection, "SELECT GET_LOCK(%s, %s)", [_SESSION_LOCK, IDLE_SECONDS])[0][0]:
        return
    holder = find_foreign_holder(connection, _SESSION_LOCK, target.cluster, target.pod)
    if holder and holder.session.user != connection.user:
        raise holder.error()
    raise TryAgain


def lock_tables(connection: Connection, tables: Collection[Name]) -> None:
    """Take write locks on the given tables. MySQL also locks the tables that their triggers use."""
    # With binary logging on, locking MyISAM and InnoDB tables together violates GTID consistency (error 1785).
    # Turning off binary logging for LOCK TABLES is safe, because that statement is never replicated.
    query(connection, "SET sql_log_bin = 0")
    query(connection, f"LOCK TABLES {', '.join(f'{qualified(table)} WRITE' for table in tables)}")
    query(connection, "SET sql_log_bin = 1")


def _lock_holders(target: Target, schemas: Collection[str]) -> list[str]:
    """Return the client sessions that hold metadata locks in the schemas, the oldest transaction first."""
    with target.session() as connection:
        rows = query(
            connection,
            "SELECT t.processlist_id, t.processlist_user FROM performance_schema.metadata_locks m"
            " JOIN performance_schema.threads t ON t.thread_id = m.owner_thread_id"
            " LEFT JOIN information_schema.innodb_trx x ON x.trx_mysql_thread_id = t.processlist_id"
            " WHERE m.lock_status = 'GRANTED' AND t.processlist_id IS NOT NULL"
            f" AND m.object_schema IN ({', '.join(['%s'] * len(schemas))})"
            " GROUP BY 1, 2 ORDER BY MIN(x.trx_started) IS NULL, MIN(x.trx_started) LIMIT 10",
            list(schemas),
        )
    return [f"{number} ({user})" for number, user in rows]
