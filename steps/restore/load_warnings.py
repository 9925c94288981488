"""Tells the warnings of a table's own expressions from those that mean a loaded value was changed or lost."""

from __future__ import annotations

import re
from collections.abc import Collection

_COLUMN = re.compile(r".*\b[Cc]olumn '(.*)' (?:at row -?\d+|cannot be null)", re.DOTALL)
_NO_COLUMN = ("", "(null)")
"""What the server calls the column in a warning about an intermediate result."""

_ROW_SKIPPED = frozenset({1062, 1452, 1526, 1586, 1748, 3819})
"""A duplicate key, a missing parent row or partition, a violated check."""
_BAD_INPUT = frozenset({1261, 1262, 1300, 1301, 1364, 1416, 3140, 3854})
"""Too few or too many fields, invalid characters, geometry or JSON, a value above max_allowed_packet."""


def is_from_expression(code: int, message: str, computed: Collection[str]) -> bool:
    """Tell whether a warning of LOAD DATA comes from a generated column, functional key, check or partitioning.

    Any function can warn in its own words, so this recognizes the other warnings: they name a loaded column, or have
    one of a few codes.

    Args:
        code: the warning's number.
        message: its English text.
        computed: the table's `computed_parts`.
    """
    # A user variable is a field that the statement decodes; a table's expressions cannot use one.
    if not computed or code in _ROW_SKIPPED or code in _BAD_INPUT or "(@`" in message:
        return False
    column = _COLUMN.fullmatch(message)
    return column is None or column.group(1) in computed or column.group(1) in _NO_COLUMN
