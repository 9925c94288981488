"""Rebuilds the JSON documents of a chunk that has a types file.

Before each batch, its documents with typed values are built in temporary tables, from which ``LOAD DATA`` takes them.
Each row is therefore inserted once, and generated columns, indexes and constraints see only the exact document.
"""

import zlib
from collections import defaultdict
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager
from itertools import islice

lazy import mysql.connector

from steps.backups.dump_format.json_types import split_lines
from steps.backups.dump_format.metadata import ChunkFile
from steps.backups.dump_format.source import Source
from steps.backups.loading.chunk_stream import ChunkRows, DamagedChunk, RowBatches
from steps.backups.loading.json_values import (
    FAULTS_SQL,
    LONG_DOUBLE,
    ColumnType,
    ServerFaults,
    TypedValue,
    typed_values,
)
from steps.clients.mysql.connection import Connection, query, refuses_statement
from steps.cluster.state.restores.state import SCHEMA
from steps.core.errors import StepError

_STATEMENT_BYTES = 512 * 1024
_VALUES = f"{SCHEMA}.json_values"


def document_sql(position: int, variable: str) -> str:
    """Return the SQL with which LOAD DATA sets a JSON column. `variable` holds the text of the field at `position`."""
    counter = _counter(position)
    # The server would evaluate a derived table only once, and would not use the key for a comparison with a variable.
    row = f"JSON_TABLE(CAST({counter} := {counter} + 1 AS JSON), '$' COLUMNS (line INT PATH '$')) numbered"
    rebuilt = f"SELECT document FROM {row} STRAIGHT_JOIN {_table(position)} USING (line)"
    return f"COALESCE(({rebuilt}), CAST({variable} AS JSON))"


class TypedDocuments:
    """Reads a chunk a second time, one batch ahead of the load, together with its types file."""

    def __init__(
        self, connection: Connection, columns: Mapping[int, str], rows: ChunkRows, types: Iterator[bytes]
    ) -> None:
        self._connection, self._columns = connection, columns
        self._file, self._batches, self._types = rows.chunk.file, RowBatches(rows), types
        self._faults = ServerFaults(*query(connection, FAULTS_SQL)[0])
        self._packet_bytes = int(query(connection, "SELECT @@max_allowed_packet")[0][0])

    @classmethod
    @contextmanager
    def open(
        cls, connection: Connection, source: Source, chunk: ChunkFile, columns: Mapping[int, str], size: int, count: int
    ) -> Iterator[TypedDocuments]:
        """Start after the `size` bytes and `count` rows of the chunk that are already loaded."""
        assert chunk.types is not None
        with ExitStack() as stack:
            rows, types = (
                ChunkRows(file, stack.enter_context(closing(source.open(file.file)))) for file in (chunk, chunk.types)
            )
            rows.skip(size)
            yield cls(connection, columns, rows, islice(split_lines(iter(types.read, b"")), count, None))

    def prepare(self, limit: int) -> list[str]:
        """Build the documents of the next batch of `limit` bytes. Raise DamagedChunk if the types file is damaged.

        Returns:
            The columns in which a document could not be rebuilt. It is then loaded from its text.
        """
        connection = self._connection
        ((mode, zone),) = query(connection, "SELECT @@sql_mode, @@time_zone")
        query(connection, "SET sql_mode = 'ALLOW_INVALID_DATES'")
        builders = {position: _Builder(connection, position, self._packet_bytes) for position in self._columns}
        self._batches.next_batch(limit)
        for number, line in enumerate(split_lines(iter(self._batches.read, b""), builders), start=1):
            codes = next(self._types, None)
            if codes is None or codes.count(b"\t") + 1 != len(builders):
                raise DamagedChunk(
                    f"The types file of {self._file} does not match it. Restore from a different backup."
                )
            if codes.strip() or self._faults.rounds_doubles:
                fields = line.split(b"\t")
                for (position, builder), own in zip(builders.items(), codes.split(b"\t"), strict=True):
                    if own or (self._faults.rounds_doubles and LONG_DOUBLE.search(fields[position])):
                        builder.add(number, fields[position], own.decode("latin1"), self._faults)
        inexact = [self._columns[position] for position, builder in builders.items() if builder.finish()]
        query(connection, "SET sql_mode = %s, time_zone = %s", [mode, zone])
        return inexact

    def check(self, rows: int, *, is_last: bool) -> None:
        """Check, before the commit, that each of a batch's rows got its own document, and that the file is intact."""
        counted = query(self._connection, f"SELECT {', '.join(map(_counter, self._columns))}")[0]
        if set(counted) != {rows}:
            raise StepError(
                f"The server looked up {counted} JSON documents for {rows} rows. Please report this as a bug."
            )
        if is_last and next(self._types, None) is not None:
            raise DamagedChunk(f"The types file of {self._file} is too long. Restore from a different backup.")


class _Builder:
    """Fills the temporary table of one JSON column for one batch."""

    def __init__(self, connection: Connection, position: int, packet_bytes: int) -> None:
        self._connection, self._table, self._packet_bytes = connection, _table(position), packet_bytes
        self._rows: list[bytes] = []
        self._later: dict[ColumnType, list[bytes]] = defaultdict(list)
        self._size = self._wanted = 0
        self._create(self._table, "line INT PRIMARY KEY, crc INT UNSIGNED, document JSON")
        query(connection, f"SET {_counter(position)} = 0")

    def add(self, line: int, field: bytes, codes: str, faults: ServerFaults) -> None:
        """Add a document. `field` is its text as the dump has escaped it."""
        text = field.replace(b"\\\\", b"\\")
        try:
            values = typed_values(text, codes, faults)
        except ValueError:
            self._wanted += 1
            return
        if not values:
            return
        self._wanted += 1
        row = b"(%d,%d,%b)" % (line, zlib.crc32(text), _document_sql(text, values))
        if self._size + len(row) > _STATEMENT_BYTES:
            self._flush()
        self._rows.append(row)
        self._size += len(row)
        for value in values:
            if value.column:
                self._later[value.column].append(f"({line},{value.path},{value.sql})".encode())

    def finish(self) -> int:
        """Remove the documents whose text has changed, and return the number of those that were not rebuilt."""
        self._flush()
        query(self._connection, f"DELETE FROM {self._table} WHERE (CRC32(document) = crc) IS NOT TRUE")
        return self._wanted - int(query(self._connection, f"SELECT COUNT(*) FROM {self._table}")[0][0])

    def _flush(self) -> None:
        self._insert(self._table, self._rows)
        for column, rows in self._later.items():
            query(self._connection, "SET time_zone = %s", [column.zone])
            self._create(_VALUES, f"id SERIAL PRIMARY KEY, owner INT, path LONGTEXT, value {column.definition}")
            self._insert(f"{_VALUES} (owner, path, value)", rows)
            # Unlike an UPDATE with a join, this applies every value of a document that has several.
            update = f"ON DUPLICATE KEY UPDATE document = JSON_SET(document, path, {column.read})"
            query(self._connection, f"INSERT INTO {self._table} (line) SELECT owner FROM {_VALUES} {update}")
        self._rows, self._later, self._size = [], defaultdict(list), 0

    def _create(self, table: str, columns: str) -> None:
        query(self._connection, f"DROP TEMPORARY TABLE IF EXISTS {table}")
        query(self._connection, f"CREATE TEMPORARY TABLE {table} ({columns}) ENGINE = InnoDB CHARSET = utf8mb4")

    def _insert(self, table: str, rows: list[bytes]) -> None:
        """Insert rows, except those that the server refuses."""
        statement = b"INSERT INTO %b VALUES %b" % (table.encode(), b",".join(rows))
        try:
            if not rows or (len(statement) < self._packet_bytes and self._connection.cmd_query(statement)):
                return
        except mysql.connector.Error as error:
            if not refuses_statement(error):
                raise
        if half := len(rows) // 2:
            self._insert(table, rows[:half])
            self._insert(table, rows[half:])


def _document_sql(text: bytes, values: list[TypedValue]) -> bytes:
    literal = b"'%b'" % text.replace(b"\\", b"\\\\").replace(b"'", b"\\'")
    # A value that is set later is null until then, so that the check of the text notices if it is missing.
    changes = ",".join(f"{value.path},{'NULL' if value.column else value.sql}" for value in values)
    return b"JSON_SET(%b,%b)" % (literal, changes.encode())


def _table(position: int) -> str:
    return f"{SCHEMA}.json_documents_{position}"


def _counter(position: int) -> str:
    return f"@tiphys_line_{position}"
