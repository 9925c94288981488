"""Pure functions that split an integer key range into chunks that can be read in parallel."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

MIN_ROW_BYTES = 16
"""Lower bound for the estimated row size, needed because a new table's statistics report a size of 0."""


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
