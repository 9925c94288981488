"""Reads a table's definition without the loss that the server's conversion of the result causes."""

from __future__ import annotations

import re
from contextlib import closing
from typing import Any

from steps.mysql.connection import query, quoted

_QUOTED = re.compile(rb"`[^`]*`|'((?:[^'\\]|''|\\.)*)'", re.DOTALL)
_ESCAPE = re.compile(rb"[\\'](.)", re.DOTALL)
_ESCAPED = {b"0": b"\0", b"n": b"\n", b"r": b"\r", b"Z": b"\x1a"}


def read_exact_definition(connection: Any, schema: str, table: str) -> str:
    """Return SHOW CREATE TABLE with the literals of expressions intact.

    The server takes the text for utf8mb3, and converts emoji and other character sets' bytes to question marks.

    Args:
        connection: whose results are in utf8mb4, and are so afterwards.
        schema: of the table.
        table: its name.
    """
    query(connection, "SET character_set_results = binary")
    try:
        with closing(connection.cursor(raw=True)) as cursor:
            cursor.execute(f"SHOW CREATE TABLE {quoted(schema)}.{quoted(table)}")
            definition = bytes(cursor.fetchall()[0][1])
    finally:
        query(connection, "SET character_set_results = utf8mb4")
    return _QUOTED.sub(_hex_unless_utf8, definition).decode()


def _hex_unless_utf8(literal: re.Match[bytes]) -> bytes:
    try:
        literal.group().decode()
    except UnicodeDecodeError:
        value = _ESCAPE.sub(lambda escape: _ESCAPED.get(escape[1], escape[1]), literal[1])
        return f" 0x{value.hex()}".encode()
    return literal.group()
