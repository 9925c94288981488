"""Checks that an INSERT statement has only constant values, and splits a large one between its rows."""

import re
from functools import cache

from steps.sql_import.reading.model import MIB, NotPlain
from steps.sql_import.reading.repetition import one_or_more, zero_or_more
from steps.sql_import.reading.text import Text, quoted_pattern

MAX_ROWS_BYTES = 2 * MIB
_NAME = rb'(?:%b|"[^"\\]*+"|[\w$\x80-\xff]++)' % one_or_more(rb"`[^`]*+`")
_MODIFIERS = zero_or_more(rb"(?:LOW_PRIORITY|HIGH_PRIORITY|DELAYED|IGNORE|INTO)\b\s*+")
_COLUMNS = zero_or_more(_NAME, rb"[\s,]")
INSERT_HEAD = re.compile(
    rb"(?:INSERT|REPLACE)\s++%b(?P<table>%b(?:\.%b)?)\s*+(?:\((?P<columns>%b)\)\s*+)?VALUES?\s*+(?=\()"
    % (_MODIFIERS, _NAME, _NAME, _COLUMNS),
    re.IGNORECASE,
)
_LITERAL_BYTES = b"0123456789abcdefABCDEFx.+-,()'NUL_inry"
"""The bytes of numbers, NULL and _binary. They cannot spell SELECT, TABLE or UPDATE."""
_LITERAL = rb"(?:0x[0-9a-f]++|0b[01]++|[\d.]++(?:e[+-]?\d++)?|NULL|TRUE|FALSE|DEFAULT|[bnx](?=')|_binary)"
_CONSTANT = re.compile(zero_or_more(rb"[\s,()'+-]++", _LITERAL + rb"(?![\w$.\x80-\xff]|\s*\()"), re.IGNORECASE)
"""Literals whose strings were replaced by one quote."""
ONLY_VALUES = "the statement is not a list of rows with literal values"


def has_only_literals(rows: bytes) -> bool:
    """Return whether `rows` is complete and has only literals. False means that `batches` must decide."""
    if b"\\" in rows:
        rows = rows.replace(b"\\\\", b"??").replace(b"\\'", b"??")
    parts = rows.split(b"'")
    outside = b"'".join(parts[::2]).translate(None, b" \t\r\n")
    return (
        len(parts) % 2 == 1
        and not outside.translate(None, _LITERAL_BYTES)
        and outside.count(b"(") == outside.count(b"),(") + 1 == outside.count(b")")
        and outside.endswith(b")")
        and b"--" not in outside
    )


@cache
def _patterns(quoting: int) -> tuple[re.Pattern[bytes], ...]:
    """Return the patterns for a string, for a row with up to four levels of parentheses, and for one value."""
    string = quoted_pattern(quoting)
    row = rb"(?!)"
    for _ in range(4):
        row = rb"\(%b\)" % zero_or_more(rb"[^'\"`()]++", string, row)
    value = one_or_more(rb"[^'\"`(),]++", string, row)
    return tuple(re.compile(each, re.DOTALL) for each in (string, rb"(%b)\s*+(?:,\s*+(?=\()|\Z)" % row, value))


def batches(sql: bytes, start: int, quoting: int) -> list[tuple[int, int]]:
    """Check the rows from offset `start`, and return ranges of about `MAX_ROWS_BYTES` that hold whole rows."""
    string, row, _ = _patterns(quoting)
    ranges = []
    position = start
    while position < len(sql):
        if not (found := row.match(sql, position)):
            raise NotPlain(ONLY_VALUES)
        position = found.end()
        if position - start >= MAX_ROWS_BYTES or position == len(sql):
            outside = string.sub(b"'", sql[start : found.end(1)])
            # A quoted name before a parenthesis is a call of a stored function.
            if not _CONSTANT.fullmatch(outside) or re.search(rb"'\s*\(", outside):
                raise NotPlain(ONLY_VALUES)
            ranges.append((start, found.end(1)))
            start = position
    return ranges


def column_names(columns: Text) -> list[str]:
    """Return the names in the column list of an INSERT statement, in lowercase."""
    return [part.take().value.lower() for part in columns.cursor.split()]


def with_defaults(rows: bytes, positions: set[int], quoting: int) -> bytes:
    """Replace the values at `positions` with DEFAULT, in rows that were already checked."""
    _, row, value = _patterns(quoting)
    return b",".join(
        b"(%b)" % b",".join(b"DEFAULT" if at in positions else old for at, old in enumerate(value.findall(each[1:-1])))
        for each in row.findall(rows)
    )
