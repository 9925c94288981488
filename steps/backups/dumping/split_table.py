"""Splits a table into primary key ranges that can be read in parallel.

If the key starts with an integer column, the ranges are based on the server's row estimates. For any other key (text,
binary, temporal, decimal or composite), the server scans the index to find each boundary, as in MySQL Shell. Each range
is yielded as soon as it is known, so that other readers can start during the scan.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace

from steps.backups.dump_format.columns import as_text
from steps.backups.dump_format.key_ranges import KeyRange, can_split_by, parse_value, value_sql
from steps.backups.dump_format.row_reader import TableSource
from steps.clients.mysql.connection import Connection, query, quoted

MIN_TRUSTED_ROWS = 1000
"""Smallest row estimate that is trusted. The statistics of a newly filled table can report 0 rows."""

MIN_ROW_BYTES = 16
"""Lower bound for the estimated row size, needed because a new table's statistics report a size of 0."""


def split_table(
    connection: Connection, source: TableSource, rows: int, row_bytes: int, bytes_per_chunk: int
) -> Iterator[tuple[KeyRange, int]]:
    """Yield the key ranges of a table in order, each with its estimated row count.

    Args:
        connection: A connection that reads from the backup's snapshot, so that the ranges cover all rows in it.
        source: A table for which `can_split` is true.
        rows: Estimated row count.
        row_bytes: Estimated row size.
        bytes_per_chunk: Target chunk size before compression.
    """
    chunk_rows = rows_per_chunk(row_bytes, bytes_per_chunk)
    if MIN_TRUSTED_ROWS <= rows <= chunk_rows:
        yield source.whole, rows
    elif source.key[0].integer and rows >= MIN_TRUSTED_ROWS:
        yield from _split_by_integers(connection, source, rows, row_bytes, bytes_per_chunk)
    else:
        yield from _split_by_counting(connection, source, source.whole, chunk_rows)


def can_split(source: TableSource) -> bool:
    """Return whether a table can be split into key ranges to be read in parallel."""
    return bool(source.key) and can_split_by(source.key[0])


def is_counted(keys: KeyRange) -> bool:
    """Return whether `split_table` has counted the rows of a range. Only such a range ends below its upper bound."""
    return not keys.inclusive


def _split_by_integers(
    connection: Connection, source: TableSource, rows: int, row_bytes: int, bytes_per_chunk: int
) -> Iterator[tuple[KeyRange, int]]:
    key = quoted(source.key[0].name)
    low, high = query(connection, f"SELECT MIN({key}), MAX({key}) FROM {source.origin}")[0]
    if low is None:
        yield source.whole, 0
        return

    def keys_of(piece: IntegerRange) -> KeyRange:
        return KeyRange((piece.low,), (piece.high,), partition=source.partition)

    def estimate(piece: IntegerRange) -> int:
        # Read the row estimate from EXPLAIN. FORCE INDEX is not used, because it would disable the estimate.
        sql = f"EXPLAIN FORMAT=TRADITIONAL SELECT 1 FROM {source.name}{source.where(keys_of(piece))}"
        return int(query(connection, sql)[0][9] or 0)

    chunk_rows = rows_per_chunk(row_bytes, bytes_per_chunk)
    for piece in plan_ranges(IntegerRange(int(low), int(high), rows), row_bytes, bytes_per_chunk, estimate):
        if piece.span == 1 and piece.rows > 2 * chunk_rows and len(source.key) > 1:
            yield from _split_by_counting(connection, source, keys_of(piece), chunk_rows)
        else:
            yield keys_of(piece), piece.rows


def _split_by_counting(
    connection: Connection, source: TableSource, bounds: KeyRange, chunk_rows: int
) -> Iterator[tuple[KeyRange, int]]:
    """Split a key range by scanning the primary key and cutting after every `chunk_rows` rows.

    The range is left whole if `can_split_by` rejects one of the key columns.
    """
    remaining = bounds
    names = ", ".join(value_sql(column) for column in source.key)
    while all(can_split_by(column) for column in source.key):
        sql = f"SELECT {names} FROM {source.origin}{source.where(remaining)}{source.order} LIMIT {chunk_rows}, 1"
        rows = query(connection, sql)
        if not rows:
            break
        boundary = tuple(parse_value(column, as_text(value)) for column, value in zip(source.key, rows[0], strict=True))
        yield replace(remaining, high=boundary, inclusive=False), chunk_rows
        remaining = replace(remaining, low=boundary)
    yield remaining, chunk_rows


@dataclass(frozen=True)
class IntegerRange:
    """An inclusive range of keys and its estimated number of rows."""

    low: int
    high: int
    rows: int

    @property
    def span(self) -> int:
        """Number of possible keys in the range."""
        return self.high - self.low + 1

    def halves(self) -> list[IntegerRange]:
        """Split the range in two. A range of a single key is returned unsplit."""
        return split(self, 2)


def split(whole: IntegerRange, parts: int) -> list[IntegerRange]:
    """Split a range into at most `parts` ranges whose spans differ by at most one key."""
    parts = max(1, min(parts, whole.span))
    edges = [whole.low + whole.span * number // parts for number in range(parts + 1)]
    rows = -(-whole.rows // parts)
    return [IntegerRange(low, next_low - 1, rows) for low, next_low in zip(edges, edges[1:], strict=False)]


def rows_per_chunk(row_bytes: int, bytes_per_chunk: int) -> int:
    """Return the estimated number of rows that fill a chunk."""
    return max(1, bytes_per_chunk // max(row_bytes, MIN_ROW_BYTES))


def plan_ranges(
    whole: IntegerRange, row_bytes: int, bytes_per_chunk: int, estimate: Callable[[IntegerRange], int] | None = None
) -> list[IntegerRange]:
    """Return the key ranges of a table's chunks, in order.

    Args:
        whole: The table's minimum and maximum key, and its estimated row count.
        row_bytes: Estimated row size.
        bytes_per_chunk: Target chunk size before compression.
        estimate: Returns the server's row estimate for a range. If it is given, a range with more than twice the target
            number of rows is halved until its parts are small enough.
    """
    chunk_rows = rows_per_chunk(row_bytes, bytes_per_chunk)
    pieces = split(whole, round(whole.rows / chunk_rows))
    if estimate is None or len(pieces) == 1:
        return pieces
    planned: list[IntegerRange] = []
    pending = pieces[::-1]
    while pending:
        piece = pending.pop()
        rows = estimate(piece)
        if rows > 2 * chunk_rows and piece.span > 1:
            pending += piece.halves()[::-1]
        elif planned and planned[-1].rows + rows < chunk_rows // 2:
            planned[-1] = IntegerRange(planned[-1].low, piece.high, planned[-1].rows + rows)
        else:
            planned.append(IntegerRange(piece.low, piece.high, rows))
    return planned
