"""Decodes the values of row images for display.

For the binary JSON format and its partial updates, see `sql-common/json_binary.h` and `json_diff.h` in MySQL's source.
"""

import base64
import json
import struct
from collections.abc import Iterator
from contextlib import suppress
from datetime import timedelta
from typing import NamedTuple

from steps.clients.mysql.binlog.events import packed_integer
from steps.clients.mysql.binlog.rows import JSON
from steps.core.timestamps import EPOCH
from tiphys.binlogs import table_layout as types
from tiphys.binlogs.charsets import BINARY, collation_names, decode_text
from tiphys.binlogs.table_layout import Field

_SMALL_OBJECT, _LARGE_OBJECT, _SMALL_ARRAY, _LARGE_ARRAY, _LITERAL = range(5)
_STRING = 12
_NUMBERS = {5: "<h", 6: "<H", 7: "<i", 8: "<I", 9: "<q", 10: "<Q", 11: "<d"}
_TIMESTAMP, _DATE, _TIME, _DATETIME, _DECIMAL = 7, 10, 11, 12, 246

_TYPED_ARRAY = 20

UTC_SUFFIX = "+00:00"
_POINT, _LINESTRING, _POLYGON, _COLLECTION = 1, 2, 3, 7
_SHAPES = ("POINT", "LINESTRING", "POLYGON", "MULTIPOINT", "MULTILINESTRING", "MULTIPOLYGON", "GEOMETRYCOLLECTION")


class JsonEdit(NamedTuple):
    """One step of a partial update. `operation` is replace, insert or remove, and `value` is JSON text."""

    operation: str
    path: str
    value: str | None


def json_text(data: bytes) -> str:
    """Format a binary JSON document as the server does. Empty data is treated as JSON null."""
    return _value(data, data[0], 1) if data else "null"


def json_edits(data: bytes) -> Iterator[JsonEdit]:
    at = 0
    while at < len(data):
        operation = ("replace", "insert", "remove")[data[at]]
        length, at = packed_integer(data, at + 1)
        path = data[at : at + length].decode(errors="replace")
        value = None
        at += length
        if operation != "remove":
            length, at = packed_integer(data, at)
            value = json_text(data[at : at + length])
            at += length
        yield JsonEdit(operation, path, value)


def _value(data: bytes, kind: int, at: int) -> str:
    if kind < _LITERAL:
        is_large = kind in (_LARGE_OBJECT, _LARGE_ARRAY)
        return _container(data, at, is_object=kind in (_SMALL_OBJECT, _LARGE_OBJECT), size=4 if is_large else 2)
    if kind == _LITERAL:
        return ("null", "true", "false")[data[at]]
    if kind in _NUMBERS:
        return repr(struct.unpack_from(_NUMBERS[kind], data, at)[0])
    if kind == _STRING:
        return _quoted(_sized(data, at))
    return _opaque(data[at], _sized(data, at + 1))


def _opaque(code: int, content: bytes) -> str:
    """Format a value that JSON lacks. `code` is its SQL type."""
    if code == _DECIMAL:
        return decimal_text(content[2:], content[0], content[1])
    if code in (_TIMESTAMP, _DATE, _TIME, _DATETIME):
        packed = int.from_bytes(content, "little", signed=True)
        text = time_text(packed, 6) if code == _TIME else datetime_text(packed, 6)
        return f'"{text[:10] if code == _DATE else text}"'
    return json.dumps(f"base64:type{code}:{base64.encodebytes(content).decode().rstrip()}")


def _container(data: bytes, start: int, *, is_object: bool, size: int) -> str:
    def number(at: int, length: int = size) -> int:
        return int.from_bytes(data[at : at + length], "little")

    # The count and the total size are followed by an entry for each key of an object, and one for each value.
    count = number(start)
    keys = start + 2 * size
    values = keys + count * (size + 2) if is_object else keys
    items = []
    for index in range(count):
        entry = values + index * (size + 1)
        kind = data[entry]
        inlined = kind == _LITERAL or (kind in _NUMBERS and struct.calcsize(_NUMBERS[kind]) <= size)
        item = _value(data, kind, entry + 1 if inlined else start + number(entry + 1))
        if is_object:
            entry = keys + index * (size + 2)
            key = start + number(entry)
            item = f"{_quoted(data[key : key + number(entry + size, 2)])}: {item}"
        items.append(item)
    content = ", ".join(items)
    return f"{{{content}}}" if is_object else f"[{content}]"


def _sized(data: bytes, at: int) -> bytes:
    length = shift = 0
    while True:
        # Each byte has seven bits of the length. Its highest bit says that another byte follows.
        length |= (data[at] & 0x7F) << shift
        is_last = data[at] < 0x80
        at += 1
        shift += 7
        if is_last:
            return data[at : at + length]


def _quoted(text: bytes) -> str:
    return json.dumps(text.decode(errors="replace"), ensure_ascii=False)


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
    except struct.error, LookupError, ValueError:
        # Show invalid values in hexadecimal. One example is the empty default of a NOT NULL geometry column.
        return _hexadecimal(data)


def binary_string(stored: bytes, field: Field) -> bytes:
    """Return the bytes of a binary string. For a BINARY column, add the trailing zero bytes that the binlog omits."""
    return stored[field.prefix :].ljust(field.max_bytes if field.code == types.CHAR else 0, b"\0")


def _decode(data: bytes, field: Field) -> Value:  # noqa: C901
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
            return Bare(decimal_text(data, metadata[0], metadata[1]))
        case types.FLOAT:
            return single_float(data)
        case types.DOUBLE:
            return float(struct.unpack("<d", data)[0])
        case types.BIT:
            return Bare(f"b'{int.from_bytes(data, 'big'):0{metadata[1] * 8 + metadata[0]}b}'")
        case types.YEAR:
            return 1900 + data[0] if data[0] else 0
        case types.DATE:
            return date_text(data)
        case types.TIME:
            return time_text(packed_time(data, 3), metadata[0])
        case types.DATETIME:
            return datetime_text(packed_time(data, 5), metadata[0])
        case types.TIMESTAMP:
            return timestamp_text(data, metadata[0])
        case types.GEOMETRY:
            return Bare(geometry_text(data))
        case types.VECTOR:
            return Bare([single_float(data[at : at + 4]) for at in range(0, len(data), 4)])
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


def decimal_text(data: bytes, precision: int, scale: int) -> str:
    """Decode a DECIMAL, which is stored in big-endian groups of nine digits (`decimal2bin` in the MySQL source)."""
    is_negative = data[0] < 0x80
    data = bytes([data[0] ^ 0x80]) + data[1:]
    if is_negative:  # All bits of a negative number are inverted.
        data = bytes(byte ^ 0xFF for byte in data)
    whole = precision - scale
    digits = ""
    at = 0
    # Only the first and the last group can have fewer than nine digits.
    for count in filter(None, [whole % 9, *[9] * (whole // 9 + scale // 9), scale % 9]):
        size = (count + 1) // 2 if count < 9 else 4
        digits += f"{int.from_bytes(data[at : at + size], 'big'):0{count}d}"
        at += size
    text = digits[:whole].lstrip("0") or "0"
    if scale:
        text += f".{digits[whole:]}"
    return f"-{text}" if is_negative else text


def single_float(data: bytes) -> float:
    """Decode a 4-byte FLOAT, using the fewest decimal digits that preserve its value."""
    (exact,) = struct.unpack("<f", data)
    for digits in range(1, 10):
        with suppress(OverflowError):
            if struct.pack("<f", short := float(f"{exact:.{digits}g}")) == data:
                return short
    return float(exact)


def date_text(data: bytes) -> str:
    number = int.from_bytes(data, "little")
    return f"{number >> 9:04d}-{number >> 5 & 15:02d}-{number & 31:02d}"


def packed_time(data: bytes, whole_bytes: int) -> int:
    """Convert a stored TIME or DATETIME to the server's packed form, which has microseconds in the low 24 bits."""
    fraction_bytes = len(data) - whole_bytes
    number = int.from_bytes(data, "big") - (1 << 8 * len(data) - 1)
    whole, fraction = divmod(abs(number), 1 << 8 * fraction_bytes)
    packed: int = whole << 24 | fraction * 100 ** (3 - fraction_bytes)
    return -packed if number < 0 else packed


def time_text(packed: int, digits: int) -> str:
    clock, microseconds = divmod(abs(packed), 1 << 24)
    text = f"{clock >> 12:02d}:{clock >> 6 & 63:02d}:{clock & 63:02d}"
    sign = "-" if packed < 0 else ""
    return sign + text + _fraction(microseconds, digits)


def datetime_text(packed: int, digits: int) -> str:
    day, clock = divmod(packed, 1 << 41)
    year, month = divmod(day >> 5, 13)
    return f"{year:04d}-{month:02d}-{day & 31:02d} {time_text(clock, digits)}"


def timestamp_text(data: bytes, digits: int) -> str:
    """Decode a TIMESTAMP in UTC, with an explicit offset. The zero value has no offset."""
    seconds = int.from_bytes(data[:4], "big")
    fraction = _fraction(int.from_bytes(data[4:], "big") * 100 ** (7 - len(data)), digits)
    if not seconds:
        return f"0000-00-00 00:00:00{fraction}"
    return f"{EPOCH + timedelta(seconds=seconds):%Y-%m-%d %H:%M:%S}{fraction}{UTC_SUFFIX}"


def geometry_text(data: bytes) -> str:
    """Return a geometry as WKT, preceded by its SRID unless that is 0. Longitude comes before latitude."""
    at = 0

    def take(layout: str) -> tuple[int, ...]:
        nonlocal at
        values = struct.unpack_from(layout, data, at)
        at += struct.calcsize(layout)
        return values

    def point() -> str:
        return " ".join(repr(number).removesuffix(".0") for number in take("<dd"))

    def part(kind: int) -> str:
        if kind == _LINESTRING:
            return point()
        if kind == _POLYGON:
            return body(_LINESTRING)
        return shape(named=kind == _COLLECTION)

    def body(kind: int) -> str:
        if kind == _POINT:
            return f"({point()})"
        (count,) = take("<I")
        parts = [part(kind) for _ in range(count)]
        return f"({','.join(parts)})" if parts else " EMPTY"

    def shape(*, named: bool) -> str:
        (kind,) = take("<xI")  # Skip the byte order flag, because the server stores all geometries as little-endian.
        name = _SHAPES[kind - 1]
        return name + body(kind) if named else body(kind)

    (srid,) = take("<I")
    return (f"SRID={srid};" if srid else "") + shape(named=True)


def _fraction(microseconds: int, digits: int) -> str:
    return f".{microseconds:06d}"[: digits + 1] if digits else ""
