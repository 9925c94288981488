"""Compares the result of a user-defined query with its `expect` value.

==========================  ============================================================================
``42``, ``text``, ``null``  One row with exactly this value.
``[]``                      No rows.
``[[1, a], [2, b]]``        These rows, in this order. ``[1, 2]`` means two rows with one value each.
``">= 100"``                One value, compared with a number or a time by ``>= > <= < = !=``.
``newer than 1d``           One timestamp, less than this long before the backup's snapshot.
``older than 1 day``        One timestamp, more than this long before the backup's snapshot.
``any rows``                At least one row.
==========================  ============================================================================
"""

import math
import operator
import re
from collections.abc import Callable, Sequence
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal, InvalidOperation
from typing import Any

from steps.core.errors import BadParameters
from steps.core.parameters import Text
from steps.core.parameters.spelling import duration_seconds

DURATION = Text("a duration such as 90s, 15m, 12h or 2d", "0-9smhd", 12, first="0-9", last="smhd", form="duration")

_COMPARED = re.compile(r"\s*(>=|<=|==|!=|<>|=|>|<)\s*(.+?)\s*", re.DOTALL)
_AGED = re.compile(r"\s*(newer|older)\s+than\s+(.+?)\s*", re.IGNORECASE)
_AGE_PART = re.compile(r"(\d+(?:\.\d+)?|an?\b)\s*([a-z]+)(?:,?\s+and\s+|,?\s*)", re.IGNORECASE)
_AGE_UNITS = {
    **dict.fromkeys(("s", "sec", "secs", "second", "seconds"), 1),
    **dict.fromkeys(("m", "min", "mins", "minute", "minutes"), 60),
    **dict.fromkeys(("h", "hr", "hrs", "hour", "hours"), 3600),
    **dict.fromkeys(("d", "day", "days"), 86400),
    **dict.fromkeys(("w", "week", "weeks"), 7 * 86400),
    **dict.fromkeys(("month", "months"), 30 * 86400),
    **dict.fromkeys(("y", "year", "years"), 365 * 86400),
}
_MYSQL_TIME = re.compile(r"(-?)(\d{1,3}):([0-5]?\d)(?::([0-5]?\d(?:\.\d+)?))?")
_OPERATORS: dict[str, Callable[[Any, Any], bool]] = {
    ">=": operator.ge,
    "<=": operator.le,
    ">": operator.gt,
    "<": operator.lt,
    "=": operator.eq,
    "==": operator.eq,
    "!=": operator.ne,
    "<>": operator.ne,
}
MAX_CHARACTERS = 200
"""Maximum length of a value in a report, in characters."""


def parse_duration(text: str) -> float:
    """Convert a duration such as ``90s``, ``15m``, ``1h30m`` or ``2d`` to seconds, or raise BadParameters."""
    if (seconds := duration_seconds(text)) is None:
        raise BadParameters(f"{text[:30]!r} is not a duration. Use a number with s, m, h or d, such as 90s or 2d.")
    return float(seconds)


def check_expectation(expect: Any) -> None:
    """Raise BadParameters if `expect` is not a valid expectation."""
    if isinstance(expect, dict):
        raise BadParameters("expect is a map. Use one value, a list of rows, or a comparison such as '>= 100'.")
    if isinstance(expect, list):
        widths = {len(row) if isinstance(row, list) else 1 for row in expect}
        if len(widths) > 1:
            raise BadParameters(
                f"expect lists rows of different lengths ({sorted(widths)} values). List all columns in every row."
            )
    if isinstance(expect, str) and (aged := _AGED.fullmatch(expect)):
        # A phrase that is not a valid age, such as "older than the hills", is treated as plain text.
        if len(aged[2].split()) == 1 and _parse_age(aged[2]) is None:
            raise BadParameters(_not_an_age(aged[2]))
    elif isinstance(expect, str) and (compared := _COMPARED.fullmatch(expect)):
        _bound(compared[2])


def mismatch(expect: Any, rows: Sequence[Sequence[Any]], snapshot_time: datetime, written: Any) -> str:
    """Describe how a query result differs from its expectation, or return "" if it matches.

    Args:
        snapshot_time: The time of the backup's snapshot, with a time zone. Times without a zone are read as UTC.
        written: `expect` before YAML's type conversion. The result may match either `expect` or `written`.
    """
    written = written or expect
    if isinstance(expect, list):
        return _rows_differ(_as_rows(expect), _as_rows(written), rows)
    if isinstance(expect, str) and expect.strip().lower() == "any rows":
        return "" if rows else "the result has no rows"
    if len(rows) != 1 or len(rows[0]) != 1:
        shape = f"{len(rows)} rows" if len(rows) != 1 else f"a row of {len(rows[0])} values"
        return f"the result has {shape}, but one value was expected"
    value = rows[0][0]
    if isinstance(expect, str) and (aged := _AGED.fullmatch(expect)):
        if is_equal(expect, value):
            return ""  # The result matches `expect` as plain text, so do not interpret it as an age.
        if (seconds := _parse_age(aged[2])) is not None:
            return _age_differs(value, aged[1].lower(), seconds, snapshot_time)
        if _time(value) is not None:
            return _not_an_age(aged[2])
    if isinstance(expect, str) and (compared := _COMPARED.fullmatch(expect)):
        return _compare(value, compared[1], compared[2])
    return "" if is_equal(expect, value) or is_equal(written, value) else f"the value is {format_value(value)}"


def is_equal(expect: Any, value: Any) -> bool:
    """Return whether an expected value equals a MySQL value. Numbers and times compare by value, the rest as text."""
    if expect is None or value is None:
        return expect is None and value is None
    if isinstance(expect, bool):
        return bool(value == int(expect))
    if isinstance(expect, (int, float)) and isinstance(value, (int, float, Decimal)):
        if isinstance(expect, float) or isinstance(value, float):
            return math.isclose(float(expect), float(value), rel_tol=1e-9)
        return Decimal(expect) == Decimal(value)
    if isinstance(value, (datetime, date)):
        wanted = _time(expect)
        return wanted is not None and wanted == _time(value)
    if isinstance(value, (int, float, Decimal)):
        try:
            return Decimal(str(expect)) == Decimal(str(value))
        except InvalidOperation:
            return False
    if isinstance(value, timedelta):
        return _parse_mysql_time(str(expect)) == value or str(expect) == str(value)
    return str(expect) == as_text(value)


def as_text(value: Any) -> str:
    """Convert a MySQL value to text. Bytes that are not valid UTF-8 are shown in hexadecimal."""
    if isinstance(value, (bytes, bytearray)):
        try:
            return bytes(value).decode()
        except UnicodeDecodeError:
            return "0x" + bytes(value).hex().upper()
    if isinstance(value, timedelta):
        minutes, seconds = divmod(int(abs(value).total_seconds()), 60)
        fraction = f".{abs(value).microseconds:06}" if value.microseconds else ""
        return f"{'-' if value.days < 0 else ''}{minutes // 60:02}:{minutes % 60:02}:{seconds:02}{fraction}"
    return str(value)


def format_value(value: Any) -> str:
    """Format a value for a report, truncated to `MAX_CHARACTERS`."""
    text = "NULL" if value is None else as_text(value)
    return text if len(text) <= MAX_CHARACTERS else f"{text[:MAX_CHARACTERS]}… ({len(text)} characters)"


def format_answer(rows: Sequence[Sequence[Any]]) -> str:
    """Format a query result for a report, as a single value or as its first three rows."""
    if not rows:
        return "no rows"
    if len(rows) == 1 and len(rows[0]) == 1:
        return format_value(rows[0][0])
    lines = ["(" + ", ".join(format_value(value) for value in row) + ")" for row in rows[:3]]
    more = f" and {len(rows) - 3} more rows" if len(rows) > 3 else ""
    text = ", ".join(lines)
    return (text if len(text) <= 2 * MAX_CHARACTERS else text[: 2 * MAX_CHARACTERS] + "…") + more


def format_expectation(expect: Any) -> str:
    """Format an expectation for a report, with rows in the style of `format_answer`."""
    if isinstance(expect, list):
        return format_answer(_as_rows(expect))
    return format_value(expect)


def _as_rows(expect: list[Any]) -> list[list[Any]]:
    return [row if isinstance(row, list) else [row] for row in expect]


def _rows_differ(expect: list[list[Any]], written: list[list[Any]], rows: Sequence[Sequence[Any]]) -> str:
    for number, (wanted, texts, actual) in enumerate(zip(expect, written, rows, strict=False), 1):
        if len(wanted) != len(actual):
            return f"row {number} has {len(actual)} values, but {len(wanted)} were expected"
        for column, (typed, text, value) in enumerate(zip(wanted, texts, actual, strict=True), 1):
            if not is_equal(typed, value) and not is_equal(text, value):
                return f"row {number}, column {column} is {format_value(value)}, but {format_value(text)} was expected"
    return "" if len(expect) == len(rows) else f"the result has {len(rows)} rows, but {len(expect)} were expected"


def _compare(value: Any, sign: str, bound: str) -> str:
    if value is None:
        return f"the value is NULL, which is not {sign} {bound}"
    wanted = _bound(bound)
    actual: Any
    if isinstance(wanted, datetime):
        actual = _time(value)
    elif isinstance(wanted, timedelta):
        actual = _parse_mysql_time(as_text(value))
    else:
        try:
            actual = Decimal(as_text(value))
        except InvalidOperation:
            actual = None
    if actual is None:
        return f"the value {format_value(value)} cannot be compared with {bound}"
    return "" if _OPERATORS[sign](actual, wanted) else f"the value is {format_value(value)}"


def _bound(text: str) -> Decimal | datetime | timedelta:
    try:
        number = Decimal(text.replace("_", ""))
        if number.is_finite():
            return number
    except InvalidOperation:
        pass
    if (timestamp := _time(text)) is not None:
        return timestamp
    if (time := _parse_mysql_time(text)) is not None:
        return time
    raise BadParameters(
        f"expect compares with {text[:40]!r}, which is neither a number nor a time (2026-11-21 or 2026-11-21T03:00:00)"
    )


def _parse_age(text: str) -> float | None:
    """Convert an age such as ``1d`` or ``1 hour 30 minutes`` to seconds. Return None if the text is not an age."""
    if _AGE_PART.sub("", text).lower() not in ("", "ago") or not (parts := _AGE_PART.findall(text)):
        return None
    # Reject "M", which could mean minutes or months.
    if any(unit == "M" or unit.lower() not in _AGE_UNITS for _, unit in parts):
        return None
    return sum((1.0 if count.isalpha() else float(count)) * _AGE_UNITS[unit.lower()] for count, unit in parts)


def _not_an_age(text: str) -> str:
    return f"{text[:30]!r} is not a duration. Use a number and a unit, such as 90s, 15 minutes or 2 days"


def _parse_mysql_time(text: str) -> timedelta | None:
    """Parse a TIME value such as ``12:30`` or ``-100:00:00.5``. Return None if the text has another form."""
    if not (match := _MYSQL_TIME.fullmatch(text.strip())):
        return None
    time = timedelta(hours=int(match[2]), minutes=int(match[3]), seconds=float(match[4] or 0))
    return -time if match[1] else time


def _age_differs(value: Any, direction: str, seconds: float, snapshot_time: datetime) -> str:
    timestamp = _time(value)
    if timestamp is None:
        return f"the value {format_value(value)} is not a date or timestamp"
    limit = snapshot_time - timedelta(seconds=seconds)
    if (timestamp > limit) if direction == "newer" else (timestamp < limit):
        return ""
    return (
        f"the value is {format_value(value)}, which is {(snapshot_time - timestamp).total_seconds():.0f} s before "
        "the backup's snapshot"
    )


def _time(value: Any) -> datetime | None:
    if isinstance(value, datetime):
        return value if value.tzinfo else value.replace(tzinfo=UTC)
    if isinstance(value, date):
        return datetime(value.year, value.month, value.day, tzinfo=UTC)
    if isinstance(value, str):
        try:
            return _time(datetime.fromisoformat(value.strip()))
        except ValueError:
            return None
    return None
