"""Streams chunks into ``LOAD DATA LOCAL`` over several connections, without temporary files.

Each table is loaded in its own session time zone.
The load recomputes stored generated columns. To get the original values, it must use the original time zone.
"""

import io
import re
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import dataclass, field, replace
from itertools import batched
from typing import NamedTuple

lazy import mysql.connector

from steps.backups.dump_format.ddl_reader import create_table
from steps.backups.dump_format.metadata import ChunkFile, RestorePlan, TablePlan
from steps.backups.dump_format.source import Source
from steps.backups.dump_format.stored_columns import UTC, zoned_columns
from steps.backups.loading import state
from steps.backups.loading.appliers import ApplierWatch
from steps.backups.loading.chunk_stream import ChunkRows, DamagedChunk, RowBatches
from steps.backups.loading.json_documents import TypedDocuments
from steps.backups.loading.missing import MissingObjects
from steps.backups.loading.row_values import message_without_values
from steps.backups.loading.statements import EMPTY_ENUMS, MASK_KEY, LoadStatements, load_statements_for
from steps.backups.loading.unlogged import IsAlone, NotAlone, mark_transaction, never_alone
from steps.clients.mysql.connection import (
    NO_CLIENT_LIMITS,
    SERVER_PORT,
    Connection,
    Credentials,
    query,
    quoted,
    refuses_statement,
    session,
)
from steps.clients.mysql.error_numbers import HOOK_FAILED, suppress_mysql
from steps.cluster.health.named_locks import take_named_lock
from steps.cluster.state.restores.state import DAMAGED, DISCARDING, REPLACE_PHASES, SCHEMA, Restore
from steps.core.errors import StepError
from steps.core.log import Progress, log
from steps.core.threads import share_work

TRANSACTION_BYTES = 16 * 1024 * 1024
"""Bytes of row data per transaction.

The value is well below the group's transaction size limit, because binlog events can be several times larger.
"""

MIN_TRANSACTION_BYTES = 64 * 1024
"""Minimum transaction size for retries.

If the group rejects a transaction this small, a smaller one would not help.
"""

SMALL_CHUNK_BYTES = 64 * 1024
MAX_SHARED_CHUNKS = 25
"""Number of small chunks in one transaction. Alone, a small chunk would spend most of its time on the transaction."""

SQL_MODE = "NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES"
"""SQL mode that accepts any stored value, including zero or invalid dates and 0 in AUTO_INCREMENT columns."""

_DATA_TRUNCATED, _DEPRECATED = 1265, 1287
"""Warning codes for a truncated value and for deprecated syntax (assigning a variable in an expression)."""

_MAX_WARNINGS = 65_535
"""The largest warning count that the MySQL protocol can report."""

_COLUMN = re.compile(r".*\b[Cc]olumn '(.*)' (?:at row -?\d+|cannot be null)", re.DOTALL)
_NO_COLUMN = ("", "(null)")
"""Placeholders that MySQL reports as the column name if a warning is about an expression's intermediate result."""

_ROW_SKIPPED = frozenset({1062, 1452, 1526, 1586, 1748, 3819})
"""Warning codes for a duplicate key, a missing parent row or partition, and a violated CHECK constraint."""
_BAD_INPUT = frozenset({1261, 1262, 1300, 1301, 1364, 1416, 3140, 3854})
"""Warning codes for a wrong field count, invalid characters, geometry or JSON, and values over max_allowed_packet."""


@dataclass(frozen=True)
class Target:
    """The server that a restore writes to.

    Attributes:
        credentials: An administrator account.
        others: Addresses of the other members, for changes that do not replicate.
        is_alone: Returns whether rows may be loaded without binary logging. That is safe only if all other members will
            be cloned from this server after the load.
        is_strict: Whether sessions use `innodb_strict_mode`, so that they create no table that a secondary rejects.
        appliers: Stops a load if a secondary cannot apply it, or None if nothing does.
        sort_room: Returns the bytes that each member can use for sorting indexes.
        cluster: Name of the InnoDBCluster, for advice. It may be empty.
        pod: Name of the server's pod, for advice. It may be empty.
        is_only_server: Whether the cluster is specified to have no other server, so that there can be no failover.
    """

    host: str
    credentials: Credentials
    port: int = SERVER_PORT
    others: tuple[str, ...] = ()
    is_alone: IsAlone = never_alone
    is_strict: bool = False
    appliers: ApplierWatch | None = field(default=None, compare=False)
    sort_room: Callable[[], int] = field(default=lambda: 0, compare=False)
    cluster: str = field(default="", compare=False)
    pod: str = field(default="", compare=False)
    is_only_server: bool = field(default=False, compare=False)

    def take_lock(self, connection: Connection, name: str, seconds: float, busy: str) -> None:
        """Call `take_named_lock` for a session on this server."""
        take_named_lock(connection, name, seconds, busy, cluster=self.cluster, pod=self.pod)

    def check_appliers(self) -> None:
        """Raise ApplierFailed if a secondary has failed. Most calls return at once, so call this often."""
        if self.appliers:
            self.appliers.check_if_due()

    @contextmanager
    def session(self, patience: float | None = 900) -> Iterator[Connection]:
        """Open a session for loading a dump. It uses UTC, skips foreign key checks and relaxes table requirements.

        Args:
            patience: Timeout for one statement, in seconds, or None for no limit.
        """
        with session(
            self.host, self.port, self.credentials, what="the primary", read_timeout=patience, local_infile=True
        ) as connection:
            query(
                connection,
                f"SET SESSION foreign_key_checks=0, time_zone='+00:00', sql_mode='{SQL_MODE}',"
                " innodb_lock_wait_timeout=120, sql_require_primary_key=0, sql_generate_invisible_primary_key=0,"
                " net_read_timeout=900, net_write_timeout=900,"
                # Override server-wide limits such as `sql_select_limit`, which could hide objects from our queries.
                f" {NO_CLIENT_LIMITS}, explicit_defaults_for_timestamp=ON, sql_quote_show_create=ON,"
                # Without strict mode, MySQL accepts tables that were created by older releases or with other settings.
                f" innodb_strict_mode={self.is_strict:d}, lc_messages='en_US', max_error_count={_MAX_WARNINGS}",
            )
            _allow_non_standard_keys(connection)
            yield connection


def _allow_non_standard_keys(connection: Connection) -> None:
    """Accept foreign keys to non-unique or partial keys. Before MySQL 8.4, the server always accepts them."""
    with suppress_mysql(mysql.connector.errorcode.ER_UNKNOWN_SYSTEM_VARIABLE):
        query(connection, "SET SESSION restrict_fk_on_non_standard_key=OFF")


class RowsRefused(StepError):
    """The server cannot store rows exactly as they are in the backup."""


class _TooLarge(Exception):
    """Signals that the transaction must be retried with a smaller batch."""


class _EmptyEnum(Exception):
    """Signals that a batch must be loaded again, with a statement that counts empty ENUM values.

    MySQL stores an invalid ENUM value as an empty string. Loading that string causes a warning that is harmless.
    """


class _Batch(NamedTuple):
    """The rows that one transaction has inserted. `size` is their number of bytes in the chunk."""

    rows: int
    size: int
    is_last: bool


def load_rows(
    target: Target, source: Source, plan: RestorePlan, restore: Restore, missing: MissingObjects, *, parallel: int
) -> None:
    """Load all unfinished chunks. Record the tables whose rows the server rejects in `missing`.

    Any other error stops all connections.

    Raises:
        DamagedChunk: A chunk does not match the dump's metadata.
        StepError: A server error, as translated by `session`. Committed rows are kept and are not loaded again.
    """
    with target.session() as connection:
        plan = with_known_time_zones(connection, plan, missing)
        unfinished = state.unfinished_chunks(connection, restore)
        group_limit = int(query(connection, "SELECT @@group_replication_transaction_size_limit")[0][0] or 2**31)
    todo = [chunk for chunk in plan.chunks if chunk.file in unfinished]
    # Start with the largest chunks, so that all connections finish at about the same time.
    todo.sort(key=lambda chunk: chunk.data_bytes, reverse=True)
    log("rows-load-started", chunks=len(todo), of=len(plan.chunks), connections=parallel)
    bar = Progress("rows", plan.data_bytes, "bytes")
    bar.done = sum(unfinished.get(chunk.file, chunk.data_bytes) for chunk in plan.chunks)

    def advance(size: int) -> None:
        bar.advance(size)
        target.check_appliers()

    loader = _Loader(target, source, plan, restore, missing, min(TRANSACTION_BYTES, group_limit // 8), advance)
    groups = loader.grouped(todo, parallel)
    share_work(loader.work, groups, min(parallel, len(groups)))
    bar.finish()


class _Loader:
    """Loads the chunks of one restore. `load_chunk` describes `limit` and `advance`."""

    def __init__(
        self,
        target: Target,
        source: Source,
        plan: RestorePlan,
        restore: Restore,
        missing: MissingObjects,
        limit: int,
        advance: Callable[[int], None],
    ) -> None:
        self._target, self._source, self._plan, self._restore = target, source, plan, restore
        self._missing, self._limit, self._advance = missing, limit, advance
        # Index the tables by their names in the backup, because the chunks do not use the staging names.
        filled = {(t.chunks[0].schema, t.chunks[0].table): t for t in plan.tables if t.chunks}
        with_types = {(chunk.schema, chunk.table) for chunk in plan.chunks if chunk.types}
        self._plain = {name: load_statements_for(table) for name, table in filled.items()}
        self._typed = {name: load_statements_for(filled[name], typed=True) for name in with_types}
        self._zones = {name: table.meta.time_zone or UTC for name, table in filled.items()}

    def grouped(self, chunks: Sequence[ChunkFile], connections: int) -> list[Sequence[ChunkFile]]:
        """Group the chunks that share a transaction. Each connection gets several groups, so that all end together."""
        small = [chunk for chunk in chunks if self._may_share(chunk)]
        size = max(1, min(MAX_SHARED_CHUNKS, len(small) // (4 * connections)))
        return [*([chunk] for chunk in chunks if not self._may_share(chunk)), *batched(small, size, strict=False)]

    def work(self, groups: Iterator[Sequence[ChunkFile]]) -> None:
        with self._target.session() as connection:
            if self._plan.is_masked:
                _send_mask_key(connection, self._plan.mask_key)
            zone = UTC
            for group in groups:
                if (table_zone := self._zone(group[0])) != zone:
                    query(connection, "SET time_zone = %s", [zone := table_zone])
                if len(group) > 1 and self._load_together(connection, group):
                    self._advance(sum(chunk.data_bytes for chunk in group))
                else:
                    for chunk in group:
                        self._load_alone(connection, chunk)

    def _statement(self, chunk: ChunkFile) -> LoadStatements:
        return (self._typed if chunk.types else self._plain)[chunk.schema, chunk.table]

    def _zone(self, chunk: ChunkFile) -> str:
        return self._zones[chunk.schema, chunk.table]

    def _may_share(self, chunk: ChunkFile) -> bool:
        needs_own_settings = chunk.types or self._statement(chunk).computed or self._zone(chunk) != UTC
        return not needs_own_settings and chunk.data_bytes <= min(SMALL_CHUNK_BYTES, self._limit // MAX_SHARED_CHUNKS)

    def _load_alone(self, connection: Connection, chunk: ChunkFile) -> None:
        source, restore, missing = self._source, self._restore, self._missing
        statement, is_alone = self._statement(chunk), self._target.is_alone
        try:
            load_chunk(connection, source, restore, chunk, statement, self._limit, self._advance, is_alone, missing)
        except DamagedChunk:
            _mark_damaged(self._target, restore, chunk)
            raise
        except RowsRefused as error:
            query(connection, "ROLLBACK")
            missing.add("rows", f"{chunk.schema}.{chunk.table}", str(error))

    def _load_together(self, connection: Connection, chunks: Sequence[ChunkFile]) -> bool:
        """Load chunks in one transaction. Return False, with nothing committed, if they must be loaded singly."""
        is_logged = not self._target.is_alone()
        query(connection, f"SET SESSION sql_mode = '{SQL_MODE}', sql_log_bin = {is_logged:d}")
        query(connection, "START TRANSACTION")
        with suppress(RowsRefused, NotAlone, _TooLarge, _EmptyEnum):
            if state.lock_new_chunks(connection, self._restore, chunks):
                rows = {chunk: self._insert_whole(connection, chunk) for chunk in chunks}
                state.finish_chunks(connection, self._restore, rows)
                if not is_logged:
                    mark_transaction(connection, self._target.is_alone)
                _commit(connection, TRANSACTION_BYTES)
                return True
        query(connection, "ROLLBACK")
        return False

    def _insert_whole(self, connection: Connection, chunk: ChunkFile) -> int:
        """Insert and verify all rows of a chunk in the open transaction, and return their number."""
        with closing(self._source.open(chunk.file)) as stream:
            batches = RowBatches(ChunkRows(chunk, stream))
            inserted = _insert_batches(connection, chunk, self._statement(chunk), batches, None, self._limit, None)
            count = sum(batch.rows for batch in inserted)
        _check_row_count(chunk, count)
        return count


def _send_mask_key(connection: Connection, key: str) -> None:
    """Send the key as the content of a file. As a part of a statement, it would reach logs and performance_schema."""
    assert key, "without a key, anyone could test a guess against a mask"
    query(connection, f"CREATE TEMPORARY TABLE {SCHEMA}.mask_key (unused INT)")
    connection.local_data = io.BytesIO(key.encode())
    query(connection, f"LOAD DATA LOCAL INFILE 'key' INTO TABLE {SCHEMA}.mask_key CHARACTER SET binary ({MASK_KEY})")


def _mark_damaged(target: Target, restore: Restore, chunk: ChunkFile) -> None:
    """Mark the restore as failed if rows from a damaged chunk were committed, so that it is never reported as done."""
    with target.session() as connection:
        if state.unfinished_chunks(connection, restore).get(chunk.file):
            staged = restore.phase in REPLACE_PHASES
            state.enter_phase(connection, restore, DISCARDING if staged else DAMAGED)


def load_chunk(
    connection: Connection,
    source: Source,
    restore: Restore,
    chunk: ChunkFile,
    statement: LoadStatements,
    limit: int,
    advance: Callable[[int], None],
    is_alone: IsAlone,
    missing: MissingObjects | None,
) -> None:
    """Load the remaining rows of one chunk, in as many transactions as necessary.

    Args:
        connection: A session from `Target.session`.
        restore: The restore whose progress is saved with each transaction.
        limit: Bytes of rows per transaction. It is reduced if the group rejects a transaction as too large.
        advance: Called with the number of bytes after each commit.
        is_alone: Returns whether rows may be loaded without binary logging (see `unlogged`).
        missing: Records the JSON columns in which a document could be loaded only as text.

    Raises:
        DamagedChunk: The chunk does not match the dump's metadata. No further rows of it are committed.
        StepError: The server could not store the rows unchanged.
    """
    # ALLOW_INVALID_DATES can change the results of expressions such as generated columns.
    # If the table has any expressions, first try to load its rows without ALLOW_INVALID_DATES.
    mode = "NO_AUTO_VALUE_ON_ZERO" if statement.computed else SQL_MODE
    while True:
        logged = not is_alone()
        query(connection, f"SET SESSION sql_mode = '{mode}', sql_log_bin = {logged:d}")
        try:
            unlogged_while = None if logged else is_alone
            return _load(connection, source, restore, chunk, statement, limit, advance, unlogged_while, missing)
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
    connection: Connection,
    source: Source,
    restore: Restore,
    chunk: ChunkFile,
    statement: LoadStatements,
    limit: int,
    advance: Callable[[int], None],
    unlogged_while: IsAlone | None,
    missing: MissingObjects | None,
) -> None:
    """Load a chunk from its saved position. Each transaction commits a batch together with the new position."""
    query(connection, "START TRANSACTION")
    size, count, done = state.lock_chunk(connection, restore, chunk)
    if done:
        query(connection, "ROLLBACK")
        return

    with ExitStack() as stack:
        rows = ChunkRows(chunk, stack.enter_context(closing(source.open(chunk.file))))
        rows.skip(size)  # An earlier attempt has committed these bytes.
        documents = None
        if statement.json_columns:
            columns = statement.json_columns
            documents = stack.enter_context(TypedDocuments.open(connection, source, chunk, columns, size, count))

        for batch in _insert_batches(connection, chunk, statement, RowBatches(rows), documents, limit, missing):
            size += batch.size
            count += batch.rows
            if batch.is_last:
                # This precedes the commit, so that a chunk with the wrong number of rows is never marked as done.
                _check_row_count(chunk, count)
            state.save_progress(connection, restore, chunk, size, count, batch.is_last)
            if unlogged_while:
                mark_transaction(connection, unlogged_while)
            _commit(connection, limit)
            advance(batch.size)
            if not batch.is_last:
                _start_next_transaction(connection, restore, chunk, size, count)


def _insert_batches(
    connection: Connection,
    chunk: ChunkFile,
    statement: LoadStatements,
    batches: RowBatches,
    documents: TypedDocuments | None,
    limit: int,
    missing: MissingObjects | None,
) -> Iterator[_Batch]:
    """Insert one batch in the open transaction each time that the caller asks for the next. The caller commits it."""
    has_rows = batches.next_batch(limit)
    if not has_rows:
        # A chunk without rows still needs a transaction that marks it as done.
        yield _Batch(rows=0, size=0, is_last=True)
    while has_rows:
        if documents:
            _report_inexact(missing, chunk, documents.prepare(limit))
        loaded = load_batch(connection, chunk.file, statement, batches)
        size = batches.size
        # Read ahead before committing, so that a damaged file is detected before its last batch is committed.
        has_rows = batches.next_batch(limit)
        if documents:
            documents.check(loaded, is_last=not has_rows)
        yield _Batch(rows=loaded, size=size, is_last=not has_rows)


def _check_row_count(chunk: ChunkFile, count: int) -> None:
    if chunk.rows is not None and count != chunk.rows:
        raise DamagedChunk(
            f"{chunk.file} contains {count} rows, but the backup lists {chunk.rows}. Restore from a different backup."
        )


def _start_next_transaction(connection: Connection, restore: Restore, chunk: ChunkFile, size: int, count: int) -> None:
    """Lock the chunk again, and check that its saved position is still the one that this session has committed."""
    query(connection, "START TRANSACTION")
    if state.lock_chunk(connection, restore, chunk) != (size, count, False):
        # The commit released the lock, and another process has loaded rows since. Going on would load them twice.
        raise StepError(f"Another process is loading {chunk.file} at the same time. Run only one restore at a time.")


def _report_inexact(missing: MissingObjects | None, chunk: ChunkFile, columns: list[str]) -> None:
    reason = "some documents have a value that this server cannot create, and have only JSON's own types now"
    for column in columns:
        if missing:
            missing.add("column", f"{chunk.schema}.{chunk.table}: {quoted(column)}", reason)


def load_batch(connection: Connection, file: str, statement: LoadStatements, pieces: RowBatches) -> int:
    """Load one batch in the open transaction, and return its number of rows.

    ``LOAD DATA LOCAL`` turns errors into warnings, skips rows and truncates values, so warnings are treated as errors.
    The exception is the ENUM error value (an empty string), which causes a warning but is stored unchanged.
    """
    rows, warning_count = _execute(connection, file, statement, pieces)
    if warning_count:
        warnings = query(connection, "SHOW WARNINGS")
        values = [row for row in warnings if not is_from_expression(row[1], str(row[2]), statement.computed)]
        if len(values) < len(warnings):
            if warning_count > len(warnings):
                query(connection, "ROLLBACK")
                # SHOW WARNINGS was truncated and may omit a warning about a changed value, so retry with fewer rows.
                raise _TooLarge
            warnings, warning_count = values, len(values)
        problems = [row for row in warnings if row[0] != "Note" and row[1] != _DEPRECATED]
        messages = [_describe(code, text, statement) for _, code, text in problems]
        truncated = [row for row in warnings if row[1] == _DATA_TRUNCATED]
        if messages and len(truncated) == len(messages):
            if statement.counting:
                raise _EmptyEnum
            counted = EMPTY_ENUMS in statement.strict
            if counted and warning_count >= _MAX_WARNINGS:
                query(connection, "ROLLBACK")
                raise _TooLarge
            # Each empty ENUM value causes one harmless warning, so the warning count must equal their number.
            # Any other warning makes the warning count too high, even if a truncated SHOW WARNINGS omits it.
            # Subtract notes and deprecation warnings from the warning count, because they are not about loaded values.
            # Notes and deprecation warnings come first in SHOW WARNINGS, so truncation does not hide them.
            others = len(warnings) - len(truncated)
            if counted and warning_count - others == int(query(connection, f"SELECT {EMPTY_ENUMS}")[0][0]):
                return rows
        if messages:
            raise RowsRefused(
                f"Rows of {file} cannot be stored unchanged and were not committed: {'; '.join(messages[:5])}"
            )
    return rows


def _execute(connection: Connection, file: str, statement: LoadStatements, pieces: RowBatches) -> tuple[int, int]:
    """Run the statement, and return the numbers of rows and of warnings."""
    if EMPTY_ENUMS in statement.strict:
        query(connection, f"SET {EMPTY_ENUMS} = 0")
    connection.local_data = pieces
    cursor = connection.cursor()
    try:
        cursor.execute(statement.strict)
        return int(cursor.rowcount), int(cursor.warning_count)
    except mysql.connector.Error as error:
        if statement.is_masked and refuses_statement(error):
            raise RowsRefused(
                f"Rows of {file} cannot be masked: {_describe(error.errno, error.msg or '', statement)}"
            ) from None
        raise
    finally:
        cursor.close()


def _describe(code: int, message: str, statement: LoadStatements) -> str:
    return f"{message_without_values(code, message) if statement.is_masked else message} ({code})"


def _commit(connection: Connection, limit: int) -> None:

    try:
        query(connection, "COMMIT")
    except mysql.connector.Error as error:
        if error.errno != HOOK_FAILED or limit // 4 < MIN_TRANSACTION_BYTES:
            raise
        query(connection, "ROLLBACK")
        raise _TooLarge from error


def is_from_expression(code: int, message: str, computed: Collection[str]) -> bool:
    """Return whether a LOAD DATA warning comes from one of the table's expressions rather than from a loaded value.

    Expressions occur in generated columns, functional indexes, check constraints and partitioning. The warnings that
    they can raise are too varied to list. This function therefore recognizes warnings about loaded values, by column
    name or warning code, and attributes all other warnings to expressions.

    Args:
        message: The English text of the warning.
        computed: The table's columns and keys that the server computes (see `computed_parts`).
    """
    # A warning that mentions a user variable is about a loaded value, because a table definition cannot use variables.
    if not computed or code in _ROW_SKIPPED or code in _BAD_INPUT or "(@`" in message:
        return False
    column = _COLUMN.fullmatch(message)
    return column is None or column.group(1) in computed or column.group(1) in _NO_COLUMN


def with_known_time_zones(connection: Connection, plan: RestorePlan, missing: MissingObjects) -> RestorePlan:
    """Return a copy of the plan in which UTC replaces each table time zone that the server does not know."""
    named = {table.meta.time_zone for table in plan.tables} - {""}
    known = {zone for zone in named if query(connection, "SELECT CONVERT_TZ('2026-01-01', '+00:00', %s)", [zone])[0][0]}

    def checked(table: TablePlan) -> TablePlan:
        meta = table.meta
        for column in meta.mixed_columns:
            reason = "its values were computed in several time zones, and are now all computed in UTC"
            missing.add("column", f"{table.name}: {quoted(column)}", reason)
        if meta.time_zone in {"", *known}:
            return table
        for zoned in zoned_columns(create_table(table.ddl) or ""):
            reason = (
                f"it was computed in the time zone {meta.time_zone}, which the server does not know, and is now "
                "computed in UTC"
            )
            missing.add("column", f"{table.name}: {zoned.name}", f"{reason}: see mysql_tzinfo_to_sql")
        return replace(table, meta=replace(meta, time_zone=""))

    schemas = tuple(replace(schema, tables=tuple(checked(table) for table in schema.tables)) for schema in plan.schemas)
    return replace(plan, schemas=schemas)
