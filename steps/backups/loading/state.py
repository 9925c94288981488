"""The progress of a restore, stored on the target cluster so that no row is loaded twice.

A chunk's progress is updated in the same transaction as its rows, so the two stay consistent after any crash. A restore
is complete only when its phase is ``done``.
"""

import json
import uuid
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager

from steps.backups.dump_format.metadata import ChunkFile, RestorePlan
from steps.clients.mysql.connection import Connection, query
from steps.cluster.state.restores.scope import ExistingObjects
from steps.cluster.state.restores.state import (
    ENDED_PHASES,
    PHASES,
    SCHEMA,
    STAGING_PHASES,
    SWAPPED,
    Restore,
    read_restores,
)
from steps.core.errors import StepError

_TABLES = (
    f"CREATE SCHEMA IF NOT EXISTS {SCHEMA} CHARACTER SET utf8mb4",
    f"""CREATE TABLE IF NOT EXISTS {SCHEMA}.restores (
        id CHAR(32) CHARACTER SET ascii PRIMARY KEY,
        backup VARCHAR(500) NOT NULL,
        fingerprint CHAR(64) CHARACTER SET ascii NOT NULL,
        names JSON NOT NULL COMMENT 'schemas that it loads',
        tables JSON NOT NULL COMMENT 'single tables that it loads, as [schema, table]',
        invisible_key BOOL NOT NULL,
        accounts JSON NULL COMMENT 'accounts that were missing when it began',
        phase VARCHAR(20) NOT NULL,
        workflow VARCHAR(255) NOT NULL,
        local_infile VARCHAR(36) NULL COMMENT 'server on which it was switched on for the load',
        gtids VARCHAR(20) NOT NULL COMMENT 'whether the cluster takes over the GTIDs of the backup',
        failure TEXT NULL COMMENT 'why what was moved aside is put back',
        started TIMESTAMP(3) NOT NULL DEFAULT CURRENT_TIMESTAMP(3),
        finished TIMESTAMP(3) NULL)""",
    f"""CREATE TABLE IF NOT EXISTS {SCHEMA}.restore_chunks (
        restore_id CHAR(32) CHARACTER SET ascii,
        file VARCHAR(255) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin,
        loaded_bytes BIGINT UNSIGNED NOT NULL DEFAULT 0 COMMENT 'before compression',
        loaded_rows BIGINT UNSIGNED NOT NULL DEFAULT 0,
        done BOOL NOT NULL DEFAULT FALSE,
        PRIMARY KEY (restore_id, file)) ROW_FORMAT=DYNAMIC""",
    f"""CREATE TABLE IF NOT EXISTS {SCHEMA}.restore_aside (
        restore_id CHAR(32) CHARACTER SET ascii,
        number INT,
        kind VARCHAR(20) NOT NULL,
        schema_name VARCHAR(64) NOT NULL,
        name TEXT NOT NULL COMMENT 'of a key as JSON with its table',
        away LONGTEXT NOT NULL COMMENT 'what moves or drops it',
        back LONGTEXT NOT NULL COMMENT 'what brings it back',
        PRIMARY KEY (restore_id, number))""",
)


def begin_restore(
    connection: Connection,
    plan: RestorePlan,
    workflow: str,
    invisible_key: bool,
    accounts: list[str] | None,
    *,
    gtids: str = "",
    aside: Iterable[Sequence[str]] = (),
    restore_id: str = "",
    staged: bool = False,
) -> Restore:
    """Record a new restore, its chunks and the objects that it will move aside. Call this before any other change.

    Args:
        invisible_key: Whether tables without a key get an invisible primary key.
        accounts: Accounts in the dump that the cluster does not have yet.
        gtids: "wanted" if the cluster should adopt the backup's GTID set.
        aside: One entry per conflicting object: its type, schema and name, the SQL that moves it aside, and the SQL
            that moves it back.
        restore_id: ID to use. One is generated if this is empty.
        staged: Whether the restore loads into staging schemas.
    """
    create_tables(connection)
    moves = list(aside)
    restore = Restore(
        restore_id or uuid.uuid4().hex,
        plan.place,
        plan.fingerprint,
        plan.scope,
        invisible_key,
        accounts,
        STAGING_PHASES[0] if staged else PHASES[0 if moves else 1],
        workflow,
        gtids,
    )
    abandoned = [
        other.id
        for other in read_restores(connection)
        if other.phase not in ENDED_PHASES and other.scope.overlaps(restore.scope)
    ]
    query(connection, "START TRANSACTION")
    # Delete abandoned restores and their chunk records.
    # If an abandoned restore left `local_infile` enabled on this server, the new restore must disable it.
    local_infile_sql = f"SELECT local_infile FROM {SCHEMA}.restores WHERE id = %s AND local_infile = @@server_uuid"
    enabled_on = [str(row[0]) for other in abandoned for row in query(connection, local_infile_sql, [other])]
    for other in abandoned:
        query(connection, f"DELETE FROM {SCHEMA}.restores WHERE id = %s", [other])
    query(connection, f"DELETE FROM {SCHEMA}.restore_chunks WHERE restore_id NOT IN (SELECT id FROM {SCHEMA}.restores)")
    query(
        connection,
        f"INSERT INTO {SCHEMA}.restores"
        " (id, backup, fingerprint, names, tables, invisible_key, accounts, phase, workflow, gtids, local_infile)"
        " VALUES (%s, %s, %s, %s, %s, %s, %s, %s, %s, %s, %s)",
        [
            restore.id,
            restore.backup,
            restore.fingerprint,
            json.dumps(sorted(restore.scope.schemas)),
            json.dumps(sorted(restore.scope.tables)),
            invisible_key,
            None if accounts is None else json.dumps(accounts),
            restore.phase,
            workflow,
            gtids,
            enabled_on[0] if enabled_on else None,
        ],
    )
    add_moves(connection, restore, moves)
    files = [chunk.file for chunk in plan.chunks]
    for start in range(0, len(files), 1000):
        batch = files[start : start + 1000]
        values = ",".join(["(%s, %s)"] * len(batch))
        parameters = [value for file in batch for value in (restore.id, file)]
        query(connection, f"INSERT INTO {SCHEMA}.restore_chunks (restore_id, file) VALUES {values}", parameters)
    query(connection, "COMMIT")
    return restore


def add_moves(connection: Connection, restore: Restore, moves: Iterable[Sequence[str]]) -> None:
    """Append rows to ``restore_aside``, the table that lists the existing objects that a restore moves or drops."""
    last = f"SELECT COALESCE(MAX(number), -1) FROM {SCHEMA}.restore_aside WHERE restore_id = %s"
    for number, move in enumerate(moves, query(connection, last, [restore.id])[0][0] + 1):
        query(
            connection,
            f"INSERT INTO {SCHEMA}.restore_aside (restore_id, number, kind, schema_name, name, away, back)"
            " VALUES (%s, %s, %s, %s, %s, %s, %s)",
            [restore.id, number, *move],
        )


def swap_markers(restore: Restore) -> tuple[tuple[str, str], tuple[str, str]]:
    """Return the marker table's names before and after the staged tables are swapped with the live tables.

    The marker is an empty table that the swap's RENAME TABLE statement also renames. Its current name therefore shows
    whether the swap has happened.
    """
    return (SCHEMA, f"{restore.prefix}pending"), (SCHEMA, f"{restore.prefix}swapped")


def is_swapped(restore: Restore, there: ExistingObjects) -> bool:
    """Return whether an unfinished restore has replaced the live tables."""
    return restore.phase == SWAPPED or swap_markers(restore)[1] in there.tables


def create_tables(connection: Connection) -> None:
    """Create the state tables if they do not exist."""
    for statement in _TABLES:
        query(connection, statement)


def save_value(connection: Connection, restore: Restore, column: str, value: str) -> None:
    """Store a value in the restore's `gtids` or `failure` column."""
    query(connection, f"UPDATE {SCHEMA}.restores SET {column} = %s WHERE id = %s", [value, restore.id])
    setattr(restore, column, value)


def enter_phase(connection: Connection, restore: Restore, phase: str) -> None:
    ended = ", finished = CURRENT_TIMESTAMP(3)" if phase in ENDED_PHASES else ""
    query(connection, f"UPDATE {SCHEMA}.restores SET phase = %s{ended} WHERE id = %s", [phase, restore.id])
    restore.phase = phase


def unfinished_chunks(connection: Connection, restore: Restore) -> dict[str, int]:
    """Return the number of bytes loaded so far for each unfinished chunk."""
    rows = query(
        connection,
        f"SELECT file, loaded_bytes FROM {SCHEMA}.restore_chunks WHERE restore_id = %s AND NOT done",
        [restore.id],
    )
    return {str(file): int(done) for file, done in rows}


def loaded_rows(connection: Connection, restore: Restore) -> dict[str, int]:
    """Return the number of rows loaded from each chunk."""
    rows = query(
        connection, f"SELECT file, loaded_rows FROM {SCHEMA}.restore_chunks WHERE restore_id = %s", [restore.id]
    )
    return {str(file): int(count) for file, count in rows}


def lock_chunk(connection: Connection, restore: Restore, chunk: ChunkFile) -> tuple[int, int, bool]:
    """Lock a chunk's row in the open transaction, and return its loaded bytes, loaded rows and done flag.

    If a killed process still has a commit in flight, taking the lock waits for that commit, so the returned values
    include it.

    Raises:
        StepError: The row does not exist, because another restore has replaced this one.
    """
    rows = query(
        connection,
        f"SELECT loaded_bytes, loaded_rows, done FROM {SCHEMA}.restore_chunks"
        " WHERE restore_id = %s AND file = %s FOR UPDATE",
        [restore.id, chunk.file],
    )
    if not rows:
        raise StepError(
            f"{SCHEMA}.restore_chunks no longer has a row for {chunk.file}, because another restore was started on "
            "this cluster"
        )
    return int(rows[0][0]), int(rows[0][1]), bool(rows[0][2])


def save_progress(connection: Connection, restore: Restore, chunk: ChunkFile, size: int, rows: int, done: bool) -> None:
    """Record a chunk's cumulative progress in the open transaction."""
    query(
        connection,
        f"UPDATE {SCHEMA}.restore_chunks SET loaded_bytes = %s, loaded_rows = %s, done = %s"
        " WHERE restore_id = %s AND file = %s",
        [size, rows, done, restore.id, chunk.file],
    )


def lock_new_chunks(connection: Connection, restore: Restore, chunks: Sequence[ChunkFile]) -> bool:
    """Lock the rows of several chunks like `lock_chunk`. Return whether nothing of any of them has been loaded."""
    rows = query(
        connection,
        f"SELECT loaded_bytes, done FROM {SCHEMA}.restore_chunks"
        f" WHERE restore_id = %s AND file IN ({', '.join(['%s'] * len(chunks))}) FOR UPDATE",
        [restore.id, *(chunk.file for chunk in chunks)],
    )
    return rows == [(0, False)] * len(chunks)


def finish_chunks(connection: Connection, restore: Restore, rows: Mapping[ChunkFile, int]) -> None:
    """Record in the open transaction that locked chunks are loaded, each with its number of rows."""
    values = [value for chunk, count in rows.items() for value in (restore.id, chunk.file, chunk.data_bytes, count)]
    query(
        connection,
        f"INSERT INTO {SCHEMA}.restore_chunks (restore_id, file, loaded_bytes, loaded_rows)"
        f" VALUES {', '.join(['(%s, %s, %s, %s)'] * len(rows))} AS new"
        " ON DUPLICATE KEY UPDATE loaded_bytes = new.loaded_bytes, loaded_rows = new.loaded_rows, done = TRUE",
        values,
    )


@contextmanager
def local_infile(connection: Connection, restore: Restore) -> Iterator[None]:
    """Enable ``LOAD DATA LOCAL`` for the block, then restore the original setting, even after an earlier crash."""
    parameters = [restore.id]
    if not query(connection, "SELECT @@global.local_infile")[0][0]:
        # Record that `local_infile` is being enabled, so that a restore that resumes after a crash disables it again.
        query(connection, f"UPDATE {SCHEMA}.restores SET local_infile = @@server_uuid WHERE id = %s", parameters)
        query(connection, "SET GLOBAL local_infile = ON")
    try:
        yield
    finally:
        enabled_here = query(
            connection, f"SELECT local_infile = @@server_uuid FROM {SCHEMA}.restores WHERE id = %s", parameters
        )
        if enabled_here and enabled_here[0][0]:
            query(connection, "SET GLOBAL local_infile = OFF")
            query(connection, f"UPDATE {SCHEMA}.restores SET local_infile = NULL WHERE id = %s", parameters)


def seconds_since_start(connection: Connection, restore: Restore) -> float:
    """Return the age of a restore, even if it has finished."""
    age = "TIMESTAMPDIFF(MICROSECOND, started, CURRENT_TIMESTAMP(3)) / 1e6"
    return float(query(connection, f"SELECT {age} FROM {SCHEMA}.restores WHERE id = %s", [restore.id])[0][0])
