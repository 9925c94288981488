"""Decodes MySQL's binary JSON format (`sql-common/json_binary.h`) and partial updates (`sql-common/json_diff.h`)."""

from __future__ import annotations

import base64
import json
import struct
from collections.abc import Iterator
from typing import NamedTuple

from steps.clients.mysql.binlog.events import packed_integer
from tiphys.binlogs.scalars import datetime_text, decimal_text, time_text

_LITERAL, _STRING = 4, 12
_NUMBERS = {5: "<h", 6: "<H", 7: "<i", 8: "<I", 9: "<q", 10: "<Q", 11: "<d"}
_TIMESTAMP, _DATE, _TIME, _DATETIME, _DECIMAL = 7, 10, 11, 12, 246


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
        path, value = data[at : at + length].decode(errors="replace"), None
        at += length
        if operation != "remove":
            length, at = packed_integer(data, at)
            value = json_text(data[at : at + length])
            at += length
        yield JsonEdit(operation, path, value)


def _value(data: bytes, kind: int, at: int) -> str:
    if kind < _LITERAL:
        return _container(data, at, is_object=kind < 2, size=4 if kind % 2 else 2)
    if kind == _LITERAL:
        return ("null", "true", "false")[data[at]]
    if kind in _NUMBERS:
        return repr(struct.unpack_from(_NUMBERS[kind], data, at)[0])
    if kind == _STRING:
        return _quoted(_sized(data, at))
    code, content = data[at], _sized(data, at + 1)  # An opaque value starts with its SQL type code.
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

    count, keys = number(start), start + 2 * size
    values, items = keys + count * (size + 2) * is_object, []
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
    return ("{%s}" if is_object else "[%s]") % ", ".join(items)


def _sized(data: bytes, at: int) -> bytes:
    length = shift = 0
    while True:
        length |= (data[at] & 0x7F) << shift
        at, shift = at + 1, shift + 7
        if data[at - 1] < 0x80:
            return data[at : at + length]


def _quoted(text: bytes) -> str:
    return json.dumps(text.decode(errors="replace"), ensure_ascii=False)
