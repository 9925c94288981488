"""Loading rows: chunks over several connections by ``LOAD DATA LOCAL``, fed from the dump's streams without files."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import FIRST_EXCEPTION, ThreadPoolExecutor, wait
from contextlib import contextmanager
from dataclasses import dataclass, replace
from queue import Empty, SimpleQueue
from typing import Any

from steps.dumps import restore_state
from steps.dumps.metadata import ChunkFile, RestorePlan
from steps.dumps.restore_state import Restore
from steps.dumps.source import Source
from steps.dumps.stored_columns import UTC
from steps.errors import StepError
from steps.log import Progress, log
from steps.mysql.connection import NO_CLIENT_LIMITS, SERVER_PORT, Credentials, query, session
from steps.restore.chunk_stream import ChunkRows, DamagedChunk, RowBatches
from steps.restore.load_statements import EMPTY_ENUMS, LoadStatements, load_statements_for
from steps.restore.load_warnings import is_from_expression
from steps.restore.missing import MissingObjects
from steps.restore.time_zones import with_known_time_zones
from steps.restore.unlogged import IsAlone, NotAlone, mark_transaction, never_alone

TRANSACTION_BYTES = 16 * 1024 * 1024
"""Bytes of rows in one transaction: as binary rows they are several times as large at most, below a group's limit."""

MIN_TRANSACTION_BYTES = 64 * 1024
"""Below this a transaction that is refused as too large is refused for another reason."""

SQL_MODE = "NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES"
"""Takes every value that a table can hold: zero and invalid dates, and 0 in AUTO_INCREMENT columns."""

_DATA_TRUNCATED, _DEPRECATED = 1265, 1287
"""Warnings: a value was cut; a statement uses what will go some day (assigning a variable in an expression)."""

_MAX_WARNINGS = 65_535
"""The protocol counts no more."""

_HOOK_REFUSED = 3100
"""A hook of the group refused the commit: a transaction above group_replication_transaction_size_limit."""


@dataclass(frozen=True)
class Target:
    """Where rows go.

    Attributes:
        host: address of the primary.
        credentials: its administrator.
        port: of the server.
        others: addresses of the other members, for what each of them must be told.
        is_alone: whether rows may skip the binary log, because all other members are yet to clone this server.
    """

    host: str
    credentials: Credentials
    port: int = SERVER_PORT
    others: tuple[str, ...] = ()
    is_alone: IsAlone = never_alone

    @contextmanager
    def session(self, patience: float = 900) -> Iterator[Any]:
        """Open a session that is fit to load a dump: foreign keys unchecked, times in UTC, any table allowed.

        Args:
            patience: seconds that one statement may take.
        """
        with session(
            self.host, self.port, self.credentials, what="the primary", read_timeout=patience, local_infile=True
        ) as connection:
            query(
                connection,
                f"SET SESSION foreign_key_checks=0, time_zone='+00:00', sql_mode='{SQL_MODE}',"
                " innodb_lock_wait_timeout=120, sql_require_primary_key=0, sql_generate_invisible_primary_key=0,"
                " net_read_timeout=900, net_write_timeout=900,"
                # What a server sets for all its clients must hide nothing that is in a restore's way.
                f" {NO_CLIENT_LIMITS}, explicit_defaults_for_timestamp=ON, sql_quote_show_create=ON,"
                # What the source bears, the target must take: tables as earlier releases or other settings let them be.
                f" innodb_strict_mode=OFF, lc_messages='en_US', max_error_count={_MAX_WARNINGS}",
            )
            if query(connection, "SHOW VARIABLES LIKE 'restrict_fk_on_non_standard_key'"):  # since 8.4
                query(connection, "SET SESSION restrict_fk_on_non_standard_key=OFF")
            yield connection


class RowsRefused(StepError):
    """The server does not take rows as they were."""


class _TooLarge(Exception):
    """The group takes only smaller transactions."""


class _EmptyEnum(Exception):
    """Warnings that may come from ENUM columns' error value, which is written as the empty string."""


def load_rows(
    target: Target, source: Source, plan: RestorePlan, restore: Restore, missing: MissingObjects, *, parallel: int
) -> None:
    """Load every chunk that is not loaded yet, but for those whose rows the server does not take.

    The first other error stops all connections.

    Raises:
        DamagedChunk: a chunk is not what was written.
        StepError: as `session` translates the server's errors. What was committed stays, and is not loaded again.
    """
    with target.session() as connection:
        plan = with_known_time_zones(connection, plan, missing)
    # A chunk names its table in the backup. The statement may load it into a staging schema.
    filled = {(t.chunks[0].schema, t.chunks[0].table): t for t in plan.tables if t.chunks}
    statements = {name: load_statements_for(table) for name, table in filled.items()}
    zones = {name: table.meta.time_zone or UTC for name, table in filled.items()}
    with target.session() as connection:
        left = restore_state.unfinished_chunks(connection, restore)
        group_limit = int(query(connection, "SELECT @@group_replication_transaction_size_limit")[0][0] or 2**31)
    limit = min(TRANSACTION_BYTES, group_limit // 8)
    todo = [chunk for chunk in plan.chunks if chunk.file in left]
    # The largest first: no connection is left alone with a large one at the end.
    todo.sort(key=lambda chunk: chunk.data_bytes, reverse=True)
    queue: SimpleQueue[ChunkFile] = SimpleQueue()
    for chunk in todo:
        queue.put(chunk)
    log("rows-load-started", chunks=len(todo), of=len(plan.chunks), connections=parallel)
    bar = _SharedProgress(plan, left)
    failed = threading.Event()

    def work() -> None:
        try:
            with target.session() as connection:
                zone = UTC
                while not failed.is_set():
                    try:
                        chunk = queue.get_nowait()
                    except Empty:
                        return
                    statement = statements[chunk.schema, chunk.table]
                    if (table_zone := zones[chunk.schema, chunk.table]) != zone:
                        query(connection, "SET time_zone = %s", [zone := table_zone])
                    try:
                        load_chunk(connection, source, restore, chunk, statement, limit, bar.advance, target.is_alone)
                    except DamagedChunk:
                        _mark_damaged(target, restore, chunk)
                        raise
                    except RowsRefused as error:
                        query(connection, "ROLLBACK")
                        missing.add("rows", f"{chunk.schema}.{chunk.table}", str(error))
        except BaseException:
            failed.set()
            raise

    if todo:
        with ThreadPoolExecutor(parallel) as pool:
            workers = [pool.submit(work) for _ in range(min(parallel, len(todo)))]
            wait(workers, return_when=FIRST_EXCEPTION)
            for worker in workers:
                worker.result()
    bar.finish()


def _mark_damaged(target: Target, restore: Restore, chunk: ChunkFile) -> None:
    """Note that rows of a damaged chunk are committed, if any are: they must never pass for whole."""
    with target.session() as connection:
        if restore_state.unfinished_chunks(connection, restore).get(chunk.file):
            staged = restore.phase in restore_state.REPLACE_PHASES
            restore_state.enter_phase(
                connection, restore, restore_state.DISCARDING if staged else restore_state.DAMAGED
            )


class _SharedProgress:
    """A progress bar that threads share."""

    def __init__(self, plan: RestorePlan, left: Mapping[str, int]) -> None:
        self._bar = Progress("rows", plan.data_bytes, "bytes")
        self._bar.done = sum(left.get(chunk.file, chunk.data_bytes) for chunk in plan.chunks)
        self._lock = threading.Lock()
        self.finish = self._bar.finish

    def advance(self, size: int) -> None:
        """Count `size` more bytes."""
        with self._lock:
            self._bar.advance(size)


def load_chunk(
    connection: Any,
    source: Source,
    restore: Restore,
    chunk: ChunkFile,
    statement: LoadStatements,
    limit: int,
    advance: Callable[[int], None],
    is_alone: IsAlone = never_alone,
) -> None:
    """Load what is still missing of one chunk, in as many transactions as it takes.

    Args:
        connection: from `Target.session`.
        source: the dump.
        restore: whose state is kept.
        chunk: the file.
        statement: from `load_statements_for`.
        limit: bytes of rows in one transaction; lowered where the group finds it too large.
        advance: told of each commit's bytes.
        is_alone: from `unlogged_load`.

    Raises:
        DamagedChunk: it is not what was written; what is not committed by then never is.
        StepError: rows did not go in as they were.
    """
    # ALLOW_INVALID_DATES changes what expressions make of text, so tables with any get it only if their rows need it.
    mode = "NO_AUTO_VALUE_ON_ZERO" if statement.computed else SQL_MODE
    while True:
        logged = not is_alone()
        query(connection, f"SET SESSION sql_mode = '{mode}', sql_log_bin = {logged:d}")
        try:
            return _load(connection, source, restore, chunk, statement, limit, advance, None if logged else is_alone)
        except NotAlone:
            continue
        except RowsRefused:
            if mode == SQL_MODE:
                raise
            query(connection, "ROLLBACK")
            mode = SQL_MODE
        except _TooLarge:
            limit = limit // 4
            log("transaction-size-reduced", file=chunk.file, bytes=limit)
        except _EmptyEnum:
            query(connection, "ROLLBACK")
            statement = replace(statement, strict=statement.counting, counting="")
            log("enum-check-started", file=chunk.file)


def _load(
    connection: Any,
    source: Source,
    restore: Restore,
    chunk: ChunkFile,
    statement: LoadStatements,
    limit: int,
    advance: Callable[[int], None],
    unlogged_while: IsAlone | None,
) -> None:
    query(connection, "START TRANSACTION")
    size, count, done = restore_state.lock_chunk(connection, restore, chunk)
    if done:
        query(connection, "ROLLBACK")
        return
    stream = source.open(chunk.file)
    try:
        rows = ChunkRows(chunk, stream)
        rows.skip(size)
        pieces = RowBatches(rows)
        more = pieces.next_batch(limit)
        while True:
            added = 0
            if more:
                count += load_batch(connection, chunk.file, statement, pieces)
                added = pieces.size
                size += added
                # This finds the stream's end, and so a damaged file, before its last piece is committed.
                more = pieces.next_batch(limit)
            if not more and chunk.rows is not None and count != chunk.rows:
                raise DamagedChunk(f"{chunk.file} brought {count} rows, the backup says {chunk.rows}.")
            restore_state.save_progress(connection, restore, chunk, size, count, not more)
            if unlogged_while:
                mark_transaction(connection, unlogged_while)
            _commit(connection, limit)
            advance(added)
            if not more:
                return
            query(connection, "START TRANSACTION")
            if restore_state.lock_chunk(connection, restore, chunk) != (size, count, False):
                raise StepError(f"Somebody else loads {chunk.file} at the same time: let only one restore run")
    finally:
        stream.close()


def load_batch(connection: Any, file: str, statement: LoadStatements, pieces: RowBatches) -> int:
    """Load one piece in the open transaction, and return its number of rows.

    ``LOAD DATA LOCAL`` turns errors into warnings, skips rows and cuts values to fit; so any warning is an error here.
    The one exception: the error value of an ENUM column, an empty string, is stored as it was, with a warning.
    """
    query(connection, f"SET {EMPTY_ENUMS} = 0")
    connection.local_data = pieces
    cursor = connection.cursor()
    try:
        cursor.execute(statement.strict)
        rows, warned = int(cursor.rowcount), int(cursor.warning_count)
    finally:
        cursor.close()
    if warned:
        shown = query(connection, "SHOW WARNINGS")
        values = [row for row in shown if not is_from_expression(row[1], str(row[2]), statement.computed)]
        if len(values) < len(shown):
            if warned > len(shown):
                query(connection, "ROLLBACK")
                raise _TooLarge  # some are not shown, and may be about values
            shown, warned = values, len(values)
        messages = [f"{row[2]} ({row[1]})" for row in shown if row[0] != "Note" and row[1] != _DEPRECATED]
        cut = [row for row in shown if row[1] == _DATA_TRUNCATED]
        if messages and len(cut) == len(messages):
            if statement.counting:
                raise _EmptyEnum
            counted = EMPTY_ENUMS in statement.strict
            if counted and warned >= _MAX_WARNINGS:
                query(connection, "ROLLBACK")
                raise _TooLarge
            # Every warning that is not one of an empty ENUM value makes these two differ, be it shown or not.
            others = len(shown) - len(cut)  # deprecation warnings and notes: they come first
            if counted and warned - others == int(query(connection, f"SELECT {EMPTY_ENUMS}")[0][0]):
                return rows
        if messages:
            raise RowsRefused(
                f"Rows of {file} do not go in as they are, and are not committed: {'; '.join(messages[:5])}"
            )
    return rows


def _commit(connection: Any, limit: int) -> None:
    import mysql.connector

    try:
        query(connection, "COMMIT")
    except mysql.connector.Error as error:
        if error.errno != _HOOK_REFUSED or limit // 4 < MIN_TRANSACTION_BYTES:
            raise
        query(connection, "ROLLBACK")
        raise _TooLarge from error
