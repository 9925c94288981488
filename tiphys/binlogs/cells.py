"""Decodes the values of row images for display."""

from __future__ import annotations

import struct

from steps.clients.mysql.binlog.rows import JSON
from tiphys.binlogs import scalars
from tiphys.binlogs import table_layout as types
from tiphys.binlogs.charsets import BINARY, collation_names, decode_text
from tiphys.binlogs.json_values import JsonEdit, json_edits, json_text
from tiphys.binlogs.table_layout import Field

_TYPED_ARRAY = 20


class Bare(str):
    """A value that is displayed without quotes, such as a decimal number, a JSON document or hexadecimal digits."""

    __slots__ = ()


Value = int | float | str | list[JsonEdit] | None


def decode(stored: bytes | None, field: Field, *, partial: bool = False) -> Value:
    """Decode one column value of a row image. Return it in hexadecimal if it cannot be decoded with certainty.

    Args:
        partial: Whether `stored` is a partial update of a JSON document.
    """
    if stored is None:
        return None
    data = stored[field.prefix :]
    try:
        return list(json_edits(data)) if partial else _decode(data, field)
    except (struct.error, LookupError, ValueError):
        # Show invalid values in hexadecimal. One example is the empty default of a NOT NULL geometry column.
        return _hexadecimal(data)


def binary_string(stored: bytes, field: Field) -> bytes:
    """Return the bytes of a binary string. For a BINARY column, add the trailing zero bytes that the binlog omits."""
    return stored[field.prefix :].ljust(field.max_bytes if field.code == types.CHAR else 0, b"\0")


def _decode(data: bytes, field: Field) -> Value:
    code, metadata = field.code, field.metadata
    if code in types.INTEGERS:
        return int.from_bytes(data, "little", signed=not field.unsigned)
    if code in types.STRINGS:
        return _string(data, field)
    if code in (types.ENUM, types.SET):
        return _labels(int.from_bytes(data, "little"), field)
    if code in (JSON, _TYPED_ARRAY):
        return Bare(json_text(data))
    match code:
        case types.DECIMAL:
            return Bare(scalars.decimal_text(data, metadata[0], metadata[1]))
        case types.FLOAT:
            return scalars.single_float(data)
        case types.DOUBLE:
            return float(struct.unpack("<d", data)[0])
        case types.BIT:
            return Bare(f"b'{int.from_bytes(data, 'big'):0{metadata[1] * 8 + metadata[0]}b}'")
        case types.YEAR:
            return data[0] and 1900 + data[0]
        case types.DATE:
            return scalars.date_text(data)
        case types.TIME:
            return scalars.time_text(scalars.packed_time(data, 3), metadata[0])
        case types.DATETIME:
            return scalars.datetime_text(scalars.packed_time(data, 5), metadata[0])
        case types.TIMESTAMP:
            return scalars.timestamp_text(data, metadata[0])
        case types.GEOMETRY:
            return Bare(scalars.geometry_text(data))
        case types.VECTOR:
            return Bare([scalars.single_float(data[at : at + 4]) for at in range(0, len(data), 4)])
    return _hexadecimal(data)


def _string(data: bytes, field: Field) -> str:
    if field.collation == BINARY:
        return _hexadecimal(binary_string(bytes(field.prefix) + data, field))
    text = decode_text(data, field.collation)
    if text is None:
        charset = collation_names(field.collation)[0]
        return Bare(f"_{charset} {_hexadecimal(data)}") if charset else _hexadecimal(data)
    return text


def _labels(number: int, field: Field) -> int | str:
    """Return an ENUM or SET value as text, or as a number if the column's list of members is unknown."""
    labels = field.labels
    if field.code == types.ENUM:
        return ("", *labels)[number] if labels and number <= len(labels) else number
    if not labels or number >> len(labels):
        return number
    # MySQL writes no comma after an empty member at the start of the value.
    return ",".join(label for bit, label in enumerate(labels) if number >> bit & 1).lstrip(",")


def _hexadecimal(data: bytes) -> Bare:
    return Bare(f"0x{data.hex().upper()}" if data else "x''")
