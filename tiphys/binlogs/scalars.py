"""Decodes MySQL's storage formats for decimals, times, floats and geometries."""

from __future__ import annotations

import struct
from contextlib import suppress
from datetime import timedelta

from steps.core.timestamps import EPOCH

UTC_SUFFIX = "+00:00"
_SHAPES = ("POINT", "LINESTRING", "POLYGON", "MULTIPOINT", "MULTILINESTRING", "MULTIPOLYGON", "GEOMETRYCOLLECTION")


def decimal_text(data: bytes, precision: int, scale: int) -> str:
    """Decode a DECIMAL, which is stored in big-endian groups of nine digits (`decimal2bin` in the MySQL source)."""
    negative, whole = data[0] < 0x80, precision - scale
    data = bytes(byte ^ (0xFF * negative) for byte in bytes([data[0] ^ 0x80]) + data[1:])
    digits, at = "", 0
    for count in filter(None, [whole % 9, *[9] * (whole // 9 + scale // 9), scale % 9]):
        size = (count + 1) // 2 if count < 9 else 4
        digits += f"{int.from_bytes(data[at : at + size], 'big'):0{count}d}"
        at += size
    return "-" * negative + (digits[:whole].lstrip("0") or "0") + (f".{digits[whole:]}" if scale else "")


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
    return "-" * (packed < 0) + text + _fraction(microseconds, digits)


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

    def body(kind: int) -> str:
        if kind == 1:
            return f"({point()})"
        parts = [
            point() if kind == 2 else body(2) if kind == 3 else shape(named=kind == len(_SHAPES))
            for _ in range(take("<I")[0])
        ]
        return f"({','.join(parts)})" if parts else " EMPTY"

    def shape(*, named: bool) -> str:
        (kind,) = take("<xI")  # Skip the byte order flag, because the server stores all geometries as little-endian.
        return _SHAPES[kind - 1] * named + body(kind)

    (srid,) = take("<I")
    return (f"SRID={srid};" if srid else "") + shape(named=True)


def _fraction(microseconds: int, digits: int) -> str:
    return f".{microseconds:06d}"[: digits + 1] if digits else ""
