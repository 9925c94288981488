"""Turns the text and the type codes of a JSON document into the SQL that rebuilds it."""

import base64
import functools
import json
import re
from typing import Any, NamedTuple

from steps.backups.dump_format import json_types as types

LONG_DOUBLE = re.compile(rb"[-.\d]{%d}|\de[-\d]" % (types.LONGEST_DOUBLE + 1))
"""Matches the text of every document that has a double for which an inexact parser may not suffice."""

_TEMPORAL = re.compile(r"[-\d :.]+")
_OPAQUE = re.compile(r"base64:type(\d+):([A-Za-z0-9+/=\n]*)")
_CASTS = {types.DATE: "DATE", types.TIME: "TIME(6)", types.DATETIME: "DATETIME(6)"}
_VARBINARY, _BIT, _BINARY = 15, 16, 254
_CONTAINERS = (dict, list)
_Path = tuple[str | int, ...]


class _Number(str):
    """A number as the document spells it."""

    __slots__ = ()


_DECODER = json.JSONDecoder(parse_int=_Number, parse_float=_Number)


class ServerFaults(NamedTuple):
    """The ways in which a server changes values on their way into a document. MySQL 8.4 has both, and 9.7 neither.

    Attributes:
        rounds_doubles: Parsing changes the last digits of some long doubles.
        shortens_times: Each 32 hours of a TIME become 24.
    """

    rounds_doubles: bool
    shortens_times: bool


FAULTS_SQL = (
    "SELECT CAST(CAST('[405.40353712197725, 0.9868011474609375]' AS JSON) AS CHAR)"
    " <> '[405.40353712197725, 0.9868011474609375]', JSON_UNQUOTE(CAST(TIME'32:00:00' AS JSON)) NOT LIKE '32:%'"
)
"""Returns the fields of `ServerFaults`."""


class ColumnType(NamedTuple):
    """A type that no literal has, so that a value must pass through a column named `value`.

    Attributes:
        zone: The session's time zone meanwhile.
        read: The expression that reads the column.
    """

    definition: str
    zone: str = "+00:00"
    read: str = "value"


_BLOBS = {
    249: ColumnType("TINYBLOB"),
    250: ColumnType("MEDIUMBLOB"),
    251: ColumnType("LONGBLOB"),
    252: ColumnType("LONGBLOB", read="COALESCE(value)"),  # An expression has the type BLOB, whatever its length.
}


class TypedValue(NamedTuple):
    """The SQL for a path in a document, and for its value."""

    path: str
    sql: str
    column: ColumnType | None = None


def typed_values(text: bytes, codes: str, faults: ServerFaults) -> list[TypedValue]:
    """Return the values that must be replaced after `text` is parsed. Raise ValueError if one cannot be rebuilt."""
    scalars: list[tuple[_Path, Any]] = []
    _collect_scalars(_DECODER.decode(text.decode()), (), scalars)
    if len(codes) > len(scalars):
        raise ValueError("the document has fewer values than types")
    values = []
    for (path, scalar), code in zip(scalars, codes.ljust(len(scalars), types.ORDINARY), strict=True):
        if code != types.ORDINARY:
            values.append(TypedValue(_path_sql(path), *_typed_sql(code, scalar, faults)))
        elif faults.rounds_doubles and isinstance(scalar, _Number) and _is_long_double(scalar):
            values.append(TypedValue(_path_sql(path), scalar if "e" in scalar else f"{scalar}e0"))
    return values


def _collect_scalars(value: Any, path: _Path, scalars: list[tuple[_Path, Any]]) -> None:
    """Append the scalars other than null. This runs for each row, so it makes no call for a scalar in a container."""
    if not isinstance(value, _CONTAINERS):
        scalars += [] if value is None else [(path, value)]
        return
    for step, child in value.items() if isinstance(value, dict) else enumerate(value):
        if isinstance(child, _CONTAINERS):
            _collect_scalars(child, (*path, step), scalars)
        elif child is not None:
            scalars.append(((*path, step), child))


def _is_long_double(number: str) -> bool:
    return "e" in number or ("." in number and len(number) > types.LONGEST_DOUBLE)


@functools.lru_cache(maxsize=4096)
def _path_sql(path: _Path) -> str:
    legs = (f"[{step}]" if isinstance(step, int) else f".{json.dumps(step, ensure_ascii=False)}" for step in path)
    return "'$" + "".join(legs).replace("\\", "\\\\").replace("'", "\\'") + "'"


def _typed_sql(code: str, text: Any, faults: ServerFaults) -> tuple[str, ColumnType | None]:
    """Return the SQL for one value. Its text comes from a file, so only text of the expected form is used."""
    if code == types.DECIMAL and isinstance(text, _Number):
        return text if "." in text else f"{text}.", None  # A literal with a point is a DECIMAL of that scale.
    if not isinstance(text, str):
        raise ValueError(f"a Boolean value has the type code {code}")
    if code == types.TIME and faults.shortens_times:
        text = re.sub(r"\d+", lambda hours: str(_before_shortening(int(hours[0]))), text, count=1)
    if code in _CASTS and _TEMPORAL.fullmatch(text):
        return f"CAST('{text}' AS {_CASTS[code]})", None
    if code == types.TIMESTAMP and _TEMPORAL.fullmatch(text):
        # The value is a local time of its writer. Near an end of the type's range, only some zones have that time.
        return f"'{text}'", ColumnType("TIMESTAMP(6) NULL", "-13:59" if text < "2000" else "+14:00")
    if code == types.BINARY and (opaque := _OPAQUE.fullmatch(text)):
        return _binary_sql(int(opaque[1]), opaque[2])
    if code == types.BINARY:
        # MySQL stores a string from a UTF-16 or UTF-32 column as its bytes, and shows them as if they were UTF-8.
        return f"_ucs2 x'{text.encode().hex()}'", None
    raise ValueError(f"a value does not fit the type code {code}")


def _before_shortening(hours: int) -> int:
    """Return the hours that a server with `shortens_times` turns into `hours`."""
    days = max(0, (hours - 8) // 24)
    return hours + 8 * days


def _binary_sql(field_type: int, encoded: str) -> tuple[str, ColumnType | None]:
    if field_type in _BLOBS:
        return f"FROM_BASE64('{encoded}')", _BLOBS[field_type]
    data = base64.b64decode(encoded)
    if field_type == _VARBINARY:
        return f"x'{data.hex()}'", None
    if field_type == _BIT and 1 <= len(data) <= 8:
        return f"x'{data.hex()}'", ColumnType(f"BIT({8 * len(data)})")
    if field_type == _BINARY and len(data) <= 255:
        return f"x'{data.hex()}'", ColumnType(f"BINARY({len(data)})")
    raise ValueError(f"no column has values of the field type {field_type} and {len(data)} bytes")
