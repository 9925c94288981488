"""Matches rows against the values of `--key`."""

import csv
import re
import unicodedata
from collections.abc import Callable, Sequence
from contextlib import suppress
from datetime import UTC
from decimal import Decimal, InvalidOperation

from steps.clients.mysql.binlog.row_images import Row
from steps.clients.mysql.option_file import without_quotes
from steps.core.parameters.times import InvalidTime, parse_timestamp
from tiphys.binlogs import table_layout as types
from tiphys.binlogs.cells import UTC_SUFFIX, binary_string, decode
from tiphys.binlogs.charsets import BINARY, collation_names
from tiphys.binlogs.table_layout import Field, Layout

_Test = Callable[[bytes], bool]
_HEXADECIMAL = re.compile(r"(?:0x|x')?((?:[\da-f]{2})+)'?", re.IGNORECASE)
_UUID_BYTES = 16


class UnusableKey(Exception):
    """A `--key` value cannot be compared with the rows of a table. The message says why, and what to do."""


class KeyFilter:
    """Matches the rows of one table whose before or after image has any of the `--key` values.

    Each key is either a primary key value or a list of COLUMN=VALUE pairs. The parts of a composite primary key are
    separated by commas.

    Raises:
        UnusableKey: A key does not match the table's columns.
    """

    def __init__(self, keys: Sequence[str], layout: Layout) -> None:
        self._keys = [{at: _test(text, layout.fields[at]) for at, text in _values(key, layout).items()} for key in keys]

    def matches(self, row: Row) -> bool:
        """Return whether a row matches any `--key` value. Raise UnusableKey if the row images lack a needed column."""
        before = row.before or {}
        after = before | (row.after or {})  # Fill in the unchanged columns, which a minimal after image omits.
        for key in self._keys:
            for image in (before, after):
                if all((value := image.get(at)) is not None and test(value) for at, test in key.items()):
                    return True
        if any(key.keys() - after.keys() for key in self._keys):
            raise UnusableKey("some row images do not contain the column, because binlog_row_image was not FULL.")
        return False


def column_positions(layout: Layout) -> dict[str, int]:
    """Return the position of each column by its lowercase name, and by names such as @1."""
    positions = {f"@{at + 1}": at for at in range(len(layout.fields))}
    return positions | {field.name.lower(): at for at, field in enumerate(layout.fields)}


def _values(key: str, layout: Layout) -> dict[int, str]:
    positions = column_positions(layout)
    parts = _split(key)
    for candidate in (parts, [key]):
        pairs = [(name.strip(" `").lower(), sign, value) for name, sign, value in (p.partition("=") for p in candidate)]
        if pairs and all(sign and name in positions for name, sign, _ in pairs):
            return {positions[name]: without_quotes(value) for name, _, value in pairs}
    if not layout.source:
        raise UnusableKey(
            f"its primary key is unknown ({layout.problem}). Specify the column by position, such as --key @1=4711."
        )
    if not layout.key:
        raise UnusableKey(f"it has no primary key. Specify a column, such as --key {layout.fields[0].name}=4711.")
    if len(layout.key) == 1:
        return {layout.key[0]: without_quotes(key)}
    if len(parts) != len(layout.key):
        names = [layout.fields[at].name for at in layout.key]
        raise UnusableKey(
            f"its primary key is ({', '.join(names)}). Specify {len(names)} values separated by commas, or one "
            f"column, such as --key {names[0]}=4711."
        )
    return dict(zip(layout.key, map(without_quotes, parts), strict=True))


def _split(key: str) -> list[str]:
    """Split at the commas outside of quotes. A tuple may be in parentheses, as in SQL."""
    key = key[1:-1] if key.startswith("(") and key.endswith(")") else key
    quote = "'" if re.search(r"(^|,)\s*'", key) else '"'
    try:
        return next(csv.reader([key], quotechar=quote, skipinitialspace=True), [])
    except csv.Error:
        return [key]


def value_test(text: str, field: Field) -> Callable[[bytes | None], bool]:
    """Return a function that compares a stored value with `text`. An unquoted NULL matches only NULL."""
    if text.upper() == "NULL":
        return lambda stored: stored is None
    test = _test(without_quotes(text), field)
    return lambda stored: stored is not None and test(stored)


def _test(text: str, field: Field) -> _Test:
    if field.code in types.NUMBERS:
        with suppress(InvalidOperation):
            if (number := Decimal(text)).is_finite():
                return lambda stored: Decimal(str(decode(stored, field))) == number
        raise UnusableKey(f"the column {field.name} is numeric, but {text!r} is not a number.")
    if field.code in types.STRINGS and field.collation == BINARY:
        size = field.max_bytes if field.code == types.CHAR else 0
        candidates = {value.ljust(size, b"\0") for value in _binary_readings(text)}
        return lambda stored: binary_string(stored, field) in candidates
    if field.code == types.BIT and text.isdecimal():
        return lambda stored: int.from_bytes(stored, "big") == int(text)
    if field.code == types.TIMESTAMP:
        with suppress(InvalidTime):
            time = parse_timestamp(text)
            text = time.astimezone(UTC).replace(tzinfo=None).isoformat()
    wanted = _comparable(text, field)
    return lambda stored: _comparable(str(decode(stored, field)), field) == wanted


def _binary_readings(text: str) -> list[bytes]:
    """Return the byte strings that `text` may stand for: literal text, hexadecimal, or a UUID in either byte order."""
    readings = [text.encode(errors="surrogateescape")]
    if match := _HEXADECIMAL.fullmatch(text.strip("{}").replace("-", "")):
        readings.append(data := bytes.fromhex(match[1]))
        if len(data) == _UUID_BYTES and "-" in text:
            # This is the byte order of UUID_TO_BIN(text, 1), which swaps the time fields.
            readings.append(data[6:8] + data[4:6] + data[:4] + data[8:])
    return readings


def _comparable(text: str, field: Field) -> str:
    """Normalize a value for comparison.

    Times are converted to one format. Strings are normalized to approximate the column's collation, which may ignore
    case, accents and trailing spaces.
    """
    if field.code in (types.TIME, types.DATETIME, types.TIMESTAMP):
        text = text.removesuffix(UTC_SUFFIX).replace("T", " ")
        return (text.rstrip("0").rstrip(".") if "." in text else text).removesuffix(" 00:00:00")
    collation = collation_names(field.collation)[1]
    if collation.endswith("_ci") and "_as_" not in collation:
        text = "".join(char for char in unicodedata.normalize("NFD", text) if not unicodedata.combining(char))
    if collation.endswith("_ci") or field.code in (types.ENUM, types.SET):
        text = text.casefold()
    return text if "_0900_" in collation else text.rstrip(" ")
