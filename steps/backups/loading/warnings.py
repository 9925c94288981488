"""Distinguishes warnings caused by a table's expressions from warnings that a loaded value was changed or lost."""

from __future__ import annotations

import re
from collections.abc import Collection

_COLUMN = re.compile(r".*\b[Cc]olumn '(.*)' (?:at row -?\d+|cannot be null)", re.DOTALL)
_NO_COLUMN = ("", "(null)")
"""Placeholders that MySQL reports as the column name if a warning is about an expression's intermediate result."""

_ROW_SKIPPED = frozenset({1062, 1452, 1526, 1586, 1748, 3819})
"""Warning codes for a duplicate key, a missing parent row or partition, and a violated CHECK constraint."""
_BAD_INPUT = frozenset({1261, 1262, 1300, 1301, 1364, 1416, 3140, 3854})
"""Warning codes for a wrong field count, invalid characters, geometry or JSON, and values over max_allowed_packet."""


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
