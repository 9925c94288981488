"""Creates, reads and clears `tiphys.ledger`, the table for test writes. Connections bypass the Router.

Rows are removed by dropping or replacing the table, never with DELETE. If a member lacked one of the deleted rows, a
replicated DELETE would stop its applier with error 1032. This also applies to a member that is offline now and applies
the transaction when it rejoins.
"""

from collections.abc import Collection, Iterator
from contextlib import contextmanager, suppress
from datetime import UTC, datetime

import mysql.connector

from steps.clients.mysql.connection import Connection, query, quoted
from steps.clients.mysql.error_numbers import suppress_mysql
from steps.cluster.destruction.gate import drop_if_empty
from steps.cluster.destruction.work_tables import SCHEMA, drop_work_tables
from steps.core.advice import Risk, manual
from steps.core.errors import Temporary
from steps.core.log import log

_KEPT = -1
"""Reserved value of the `client` column. A row with this value protects its run's test rows from cleanup."""
_DIVERGED = 1
"""Value of the `attempt` column in the row that marks a run's test rows as different between members."""
_MISSING = (1049, 1146)
"""MySQL error numbers for an unknown schema and an unknown table."""
_LOCK, _LOCK_SECONDS = "tiphys.ledger", 20
_FOREIGN_HOLDER = "SELECT id, user FROM information_schema.processlist WHERE id = IS_USED_LOCK(%s) AND user <> %s"
_WORK_TABLES = ("ledger_new", "ledger_old")

CREATE = (
    "CREATE SCHEMA IF NOT EXISTS tiphys",
    "CREATE TABLE IF NOT EXISTS tiphys.ledger (run VARCHAR(63) CHARACTER SET ascii NOT NULL, client SMALLINT NOT NULL,"
    " attempt INT NOT NULL, PRIMARY KEY (run, client, attempt)) COMMENT 'Writes of Tiphys drills; safe to drop'",
)
"""Statements that create `tiphys.ledger`, the table for the test writes."""


def exists(connection: Connection) -> bool:
    sql = "SELECT 1 FROM information_schema.tables WHERE table_schema = 'tiphys' AND table_name = 'ledger'"
    return bool(query(connection, sql))


def prepare(connection: Connection, run: str) -> None:
    """Create `tiphys.ledger` if it is missing, and remove any rows from an earlier attempt of this run.

    An earlier run may have marked the table as evidence that members have diverged. In that case, rename the table,
    which preserves the differing rows on each member, and create a new one.
    """
    with _exclusive(connection):
        _create(connection)
        if _has_evidence(connection):
            name = f"tiphys.ledger_evidence_{datetime.now(UTC):%Y%m%d_%H%M%S_%f}"
            query(connection, f"RENAME TABLE tiphys.ledger TO {name}")
            log("ledger-evidence-moved", table=name)
            _create(connection)
        clear(connection, run)


def clear(connection: Connection, run: str) -> int:
    """Remove a run's test rows and return how many there were.

    Do nothing if `tiphys.ledger` is being kept as evidence that the members have diverged.
    """
    with _exclusive(connection):
        rows = 0 if _has_evidence(connection) else _row_counts(connection).get(run, 0)
        if rows:
            _rebuild_without(connection, {run})
        return rows


def clear_all(connection: Connection, runs: Collection[str]) -> list[str]:
    """Remove the test rows of `runs`, drop the table if no rows remain, and return the runs that had rows.

    `tiphys.ledger` is left unchanged if it is kept as evidence that members have diverged. Concurrent calls are safe.
    """
    with suppress_mysql(*_MISSING), _exclusive(connection):
        if not exists(connection) or _has_evidence(connection):
            return []
        present = _row_counts(connection)
        cleared = [run for run in runs if run in present]
        if not _drop_if_only(connection, runs) and cleared:
            _rebuild_without(connection, cleared)
        return cleared
    return []  # Another session has just dropped `tiphys.ledger`.


def keep(connection: Connection, run: str) -> None:
    """Mark a run's test rows to be kept. `runs()` then omits the run, so cleanups skip its rows."""
    query(connection, f"INSERT IGNORE INTO tiphys.ledger VALUES (%s, {_KEPT}, 0)", (run,))


def keep_as_evidence(connection: Connection, run: str) -> None:
    """Record that a run's test rows differ between members, so that later cleanups leave `tiphys.ledger` unchanged."""
    with _exclusive(connection):
        query(connection, f"INSERT IGNORE INTO tiphys.ledger VALUES (%s, {_KEPT}, {_DIVERGED})", (run,))


def evidence(connection: Connection) -> dict[tuple[str, str], tuple[int, int]]:
    """Return the count and checksum of the test rows kept as evidence of divergence, keyed by table and run."""
    tables = (
        "SELECT table_name FROM information_schema.tables"
        " WHERE table_schema = 'tiphys' AND table_name REGEXP '^ledger(_evidence_[0-9_]+)?$'"
    )
    found = {}
    for (name,) in query(connection, tables):
        sql = (
            f"SELECT run, SUM(client <> {_KEPT}), SUM(IF(client = {_KEPT}, 0, CRC32(CONCAT(client, ':', attempt))))"
            f" FROM tiphys.{quoted(name)} GROUP BY run HAVING SUM(client = {_KEPT} AND attempt = {_DIVERGED})"
        )
        with suppress_mysql(*_MISSING):  # A concurrent cleanup may have dropped the table.
            for run, rows, checksum in query(connection, sql):
                found[f"tiphys.{name}", str(run)] = int(rows), int(checksum)
    return found


def runs(connection: Connection) -> list[str]:
    """Return the names of the runs that have test rows. Omit a run if its rows are marked to be kept."""
    sql = f"SELECT run FROM tiphys.ledger GROUP BY run HAVING MIN(client) <> {_KEPT}"
    return [str(row[0]) for row in query(connection, sql)]


def ids(connection: Connection, run: str) -> set[tuple[int, int]]:
    """Return the (client, sequence) IDs of a run's test rows on this server."""
    sql = f"SELECT client, attempt FROM tiphys.ledger WHERE run = %s AND client <> {_KEPT}"
    return {(int(client), int(sequence)) for client, sequence in query(connection, sql, (run,))}


def _create(connection: Connection) -> None:
    for statement in CREATE:
        query(connection, statement)


def _has_evidence(connection: Connection) -> bool:
    sql = f"SELECT 1 FROM tiphys.ledger WHERE client = {_KEPT} AND attempt = {_DIVERGED} LIMIT 1"
    return bool(query(connection, sql))


def _row_counts(connection: Connection) -> dict[str, int]:
    return dict(query(connection, "SELECT run, COUNT(*) FROM tiphys.ledger GROUP BY run"))


def _drop_if_only(connection: Connection, runs: Collection[str]) -> bool:
    """Drop `tiphys.ledger` if all its rows belong to `runs`. Also drop the schema if no tables remain."""
    with _write_lock(connection, "tiphys.ledger"):
        if _row_counts(connection).keys() - set(runs):
            return False
        drop_work_tables(connection, "ledger")
    drop_work_tables(connection, *_WORK_TABLES)
    drop_if_empty(connection, SCHEMA)
    return True


def _rebuild_without(connection: Connection, runs: Collection[str]) -> None:
    """Replace `tiphys.ledger` with a copy that omits the rows of `runs`."""
    drop_work_tables(connection, *_WORK_TABLES)
    # Make sure that every member has the table, because RENAME TABLE would stop the applier of a member without it.
    _create(connection)
    query(connection, "CREATE TABLE tiphys.ledger_new LIKE tiphys.ledger")
    with _write_lock(connection, "tiphys.ledger", "tiphys.ledger_new"):
        # Copy each client's rows in a separate transaction, to stay below the group's transaction size limit.
        copy = "INSERT INTO tiphys.ledger_new SELECT * FROM tiphys.ledger WHERE run = %s AND client = %s"
        for run, client in query(connection, "SELECT DISTINCT run, client FROM tiphys.ledger"):
            if run not in runs:
                query(connection, copy, (run, client))
        query(connection, "RENAME TABLE tiphys.ledger TO tiphys.ledger_old, tiphys.ledger_new TO tiphys.ledger")
    drop_work_tables(connection, *_WORK_TABLES)


@contextmanager
def _exclusive(connection: Connection) -> Iterator[None]:
    """Serialize changes to `tiphys.ledger`, for example between an exit handler and `reap`. The lock is reentrant."""
    if query(connection, "SELECT GET_LOCK(%s, %s)", (_LOCK, _LOCK_SECONDS))[0][0] != 1:
        for holder, user in query(connection, _FOREIGN_HOLDER, (_LOCK, connection.user)):
            reason = f"The lock {_LOCK} is held by session {holder} of {user}, which is not a step of Tiphys."
            action = f"If its open transaction may be rolled back, run this on the primary:\nKILL {holder}"
            raise Temporary(reason, advice=[manual(action, reason, Risk.DATA_LOSS)])
        raise Temporary(
            f"Timed out after {_LOCK_SECONDS} s waiting for another run to finish clearing tiphys.ledger. Try again."
        )
    with _finally(connection, f"DO RELEASE_LOCK('{_LOCK}')"):
        yield


@contextmanager
def _write_lock(connection: Connection, *tables: str) -> Iterator[None]:
    """Block writes to the given tables, so that an acknowledged write cannot be lost when a table is dropped."""
    query(connection, f"LOCK TABLES {', '.join(f'{table} WRITE' for table in tables)}")
    with _finally(connection, "UNLOCK TABLES"):
        yield


@contextmanager
def _finally(connection: Connection, release: str) -> Iterator[None]:

    try:
        yield
    finally:
        # Ignore errors, because the server releases the locks itself if the connection is lost.
        with suppress(mysql.connector.Error):
            query(connection, release)
