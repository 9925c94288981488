"""Table checksums that the server computes, one key range at a time.

The checksum of a range consists of its row count and the sum of its row hashes (64 bits of SHA-256). A sum is used
because duplicate rows would cancel out under XOR. Rows are encoded unambiguously for hashing. This encoding is
independent of the dump format, so that a bug in the dump's encoding shows up as a mismatch.
"""

import threading
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from itertools import takewhile
from typing import Any, NamedTuple

lazy import mysql.connector

from steps.backups.dump_format.columns import Column, as_text
from steps.backups.dump_format.json_outline import outline_sql
from steps.backups.dump_format.json_types import CODES, json_columns
from steps.backups.dump_format.key_ranges import KeyRange, Value, can_split_by, parse_value, value_sql
from steps.backups.dump_format.row_reader import TableSource
from steps.clients.mysql.connection import Connection, query, quoted, refuses_statement
from steps.core.errors import StepError
from steps.core.log import progress
from steps.core.rate_limit import RateLimiter
from steps.core.threads import run_workers

RANGE_BYTES = 8_000_000
"""Target size of a key range in bytes. DDL on a table is blocked while one of its ranges is being read."""
FIRST_ROWS, MAX_ROWS = 16, 50_000
"""Initial and maximum number of rows per key range.

Table statistics can be stale, so the first range is small and later ones are sized from the measured row size.
"""

_PACKET_OVERFLOW = 1301
_BY_NUMBER = frozenset({"bit", "enum", "set"})
_FLOATING = frozenset({"float", "double"})
_BY_TEXT = frozenset({"decimal", "date", "datetime", "timestamp", "time", "year"})
_SHORT = frozenset({"char", "varchar", "binary", "varbinary"})


class Checksum(NamedTuple):
    """The checksum of one key range, and the approximate size of its rows in bytes."""

    keys: KeyRange
    rows: int
    total: int
    size: int


@dataclass
class TableChecksums:
    """The checksums for a table's key ranges, in any order. If some are missing, `error` holds the reason."""

    table: TableSource
    ranges: list[Checksum] = field(default_factory=list)
    error: str = ""

    @property
    def rows(self) -> int:
        return sum(checksum.rows for checksum in self.ranges)


class UnhashableRow(StepError):
    """The server could not hash a row, because a value exceeds `max_allowed_packet`."""


def _value_sql(column: Column) -> str:
    name, kind = quoted(column.name), column.type.lower()
    if kind in _BY_NUMBER:
        value = f"CAST({name} AS UNSIGNED)"
    elif kind in _FLOATING:
        # Cast to DOUBLE, because a FLOAT is rounded to six digits when it is converted to text.
        value = f"CAST({name} AS DOUBLE)"
    elif column.integer or kind in _BY_TEXT:
        value = name
    elif kind in _SHORT:
        value = f"CONCAT(LENGTH({name}), ':', CAST({name} AS BINARY))"
    else:
        # Hash long values separately, because CONCAT returns NULL if its result exceeds `max_allowed_packet`.
        value = f"SHA2({name}, 256)"
    return f"IF({name} IS NULL, 'N', CAST({value} AS BINARY))" if column.nullable else f"CAST({value} AS BINARY)"


def _size_sql(column: Column) -> str:
    kind = column.type.lower()
    if column.integer or kind in _BY_NUMBER | _FLOATING | _BY_TEXT:
        return "8"
    return f"IFNULL({'JSON_STORAGE_SIZE' if kind == 'json' else 'LENGTH'}({quoted(column.name)}), 0)"


def row_hash_sql(table: TableSource) -> str:
    """Return the SQL expression for the hash of one row."""
    row = "".join(f"{_value_sql(column)}, ',', " for column in table.columns)
    for column in json_columns(table).values() if table.json_types else ():
        outline = outline_sql(f"{quoted(table.table)}.{quoted(column)}", CODES)
        row += f"CAST(SHA2({outline}, 256) AS BINARY), "
    return f"CAST(CONV(LEFT(SHA2(CONCAT({row}''), 256), 16), 16, 10) AS UNSIGNED)"


def read_checksum(connection: Connection, table: TableSource, keys: KeyRange) -> Checksum:
    """Return the checksum of a key range. The connection must have run `SESSION_SQL`.

    Raises:
        mysql.connector.Error: The server rejected the statement or is unavailable.
        UnhashableRow: A row is too large for the server's max_allowed_packet.
    """
    number = row_hash_sql(table)
    sizes = [_size_sql(column) for column in table.columns]
    size = " + ".join([str(1 + 8 * sizes.count("8")), *(each for each in sizes if each != "8")])
    found = query(connection, f"SELECT COUNT(*), SUM({number}), SUM({size}) FROM {table.origin}{table.where(keys)}")
    # If a JSON value is too long, the server hashes an empty string and only issues a warning. Treat that as an error.
    for _, code, message in query(connection, "SHOW WARNINGS"):
        if code == _PACKET_OVERFLOW:
            raise UnhashableRow(f"{message}; raise max_allowed_packet")
    return Checksum(keys, *(int(value or 0) for value in found[0]))


class RangeWalker:
    """Hands out consecutive key ranges of a table to several readers. Together the ranges cover every possible key.

    Args:
        low: The key at which the first range starts, or empty to start at the first row.
    """

    def __init__(self, table: TableSource, range_bytes: float, low: tuple[Value, ...] = ()) -> None:
        self.found = TableChecksums(table)
        self._key = list(takewhile(can_split_by, table.key))
        self._range_bytes, self._rows = range_bytes, FIRST_ROWS
        self._low: tuple[Value, ...] | None = low
        self._lock = threading.Lock()

    def next_range(self, connection: Connection) -> KeyRange | None:
        """Return the next key range, or None at the end of the table or after an error."""
        with self._lock:
            low = self._low
            if low is None or self.found.error:
                return None
            high = self._boundary(connection, low) if self._key else ()
            self._low = high or None
            return KeyRange(low, high, inclusive=False)

    def _boundary(self, connection: Connection, low: tuple[Value, ...]) -> tuple[Value, ...]:
        table, rows = self.found.table, self._rows
        select = f"SELECT {', '.join(map(value_sql, self._key))} FROM {table.origin}{table.where(KeyRange(low))}"
        while found := query(connection, f"{select}{table.order} LIMIT {rows}, 1"):
            high = tuple(parse_value(column, as_text(value)) for column, value in zip(self._key, found[0], strict=True))
            if high != low:
                return high
            rows *= 2  # The upper bound equals the lower bound, so look further ahead for a different key.
        return ()

    def add(self, checksum: Checksum) -> None:
        """Record a key range's checksum, and use its average row size to choose the number of rows in later ranges."""
        self.found.ranges.append(checksum)
        if checksum.rows:
            fitting = int(self._range_bytes * checksum.rows / checksum.size)
            self._rows = max(1, min(fitting, 16 * checksum.rows, MAX_ROWS))
        else:
            # The range was empty because its bounds are equal under the key's collation, so widen the next one.
            self._rows *= 2


def checksum_snapshot(
    readers: Sequence[Connection], tables: Sequence[TableSource], limiter: RateLimiter, estimated_rows: int
) -> list[TableChecksums]:
    """Checksum tables over connections that share a snapshot, and end their transactions.

    A table's metadata lock is released after each key range, so a reader does not block DDL while it sleeps for the
    rate limit.

    Raises:
        mysql.connector.Error: The server is unavailable or has ended a transaction.
    """
    range_bytes = min(RANGE_BYTES, limiter.rate / len(readers)) if limiter.rate else RANGE_BYTES
    walkers = [RangeWalker(table, range_bytes) for table in tables]
    lock, stopped = threading.Lock(), threading.Event()

    def read_range(connection: Connection, walker: RangeWalker) -> Checksum | None:
        keys = walker.next_range(connection)
        return None if keys is None else read_checksum(connection, walker.found.table, keys)

    def work(connection: Connection) -> None:
        query(connection, "SAVEPOINT unlocked")
        for walker in walkers:
            while not stopped.is_set():
                checksum = _try(walker.found, read_range, connection, walker)
                # Rolling back to the savepoint releases the table's metadata lock.
                # The rollback fails if the snapshot's transaction has ended, so a lost snapshot is detected here too.
                query(connection, "ROLLBACK TO SAVEPOINT unlocked")
                if checksum is None:
                    break
                with lock:
                    walker.add(checksum)
                    bar.advance(checksum.rows)
                limiter.acquire(checksum.size)
        query(connection, "COMMIT")

    with progress("source checksums", estimated_rows, "rows") as bar:
        run_workers(work, readers, stopped)
    return [walker.found for walker in walkers]


def checksum_again(connections: Sequence[Connection], tables: Sequence[TableChecksums]) -> list[TableChecksums]:
    """Compute checksums on the restored copy, using the same columns and key ranges as the source's `tables`.

    The copy's data must not change during the call.

    Raises:
        mysql.connector.Error: The server is unavailable.
    """
    results = [TableChecksums(source.table) for source in tables]
    todo = iter(
        [
            (found, source_range.keys)
            for found, source in zip(results, tables, strict=True)
            for source_range in source.ranges
        ]
    )
    lock, stopped = threading.Lock(), threading.Event()

    def work(connection: Connection) -> None:
        for found, keys in todo:
            if stopped.is_set():
                return
            if not found.error and (checksum := _try(found, read_checksum, connection, found.table, keys)):
                with lock:
                    found.ranges.append(checksum)
                    bar.advance(checksum.rows)

    with progress("copy checksums", sum(source.rows for source in tables), "rows") as bar:
        run_workers(work, connections, stopped)
    return results


def _try(found: TableChecksums, read: Callable[..., Checksum | None], *arguments: Any) -> Checksum | None:
    """Call `read`. If it fails for a reason specific to one table, record the error and return None."""
    try:
        return read(*arguments)
    except (mysql.connector.Error, UnhashableRow) as error:
        if not isinstance(error, UnhashableRow) and not refuses_statement(error):
            raise
        found.error = str(error)
        return None
