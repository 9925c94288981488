"""Splits a table into primary key ranges that can be read in parallel.

If the key starts with an integer column, the ranges are based on the server's row estimates. For any other key (text,
binary, temporal, decimal or composite), the server scans the index to find each boundary, as in MySQL Shell. Each range
is yielded as soon as it is known, so that other readers can start during the scan.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from steps.backups.dumping.chunks import IntegerRange, plan_ranges, rows_per_chunk
from steps.backups.dumps.columns import as_text
from steps.backups.dumps.key_ranges import KeyRange, can_split_by, parse_value, value_sql
from steps.backups.dumps.row_reader import TableSource
from steps.clients.mysql.connection import Connection, query, quoted

MIN_TRUSTED_ROWS = 1000
"""Smallest row estimate that is trusted. The statistics of a newly filled table can report 0 rows."""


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
