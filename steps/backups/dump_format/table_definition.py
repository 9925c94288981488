"""Reads a table's definition without the server's lossy character set conversion."""

import re
from contextlib import closing

from steps.clients.mysql.connection import Connection, query, quoted

_QUOTED = re.compile(rb"`[^`]*`|'((?:[^'\\]|''|\\.)*)'", re.DOTALL)
_ESCAPE = re.compile(rb"[\\'](.)", re.DOTALL)
_ESCAPED = {b"0": b"\0", b"n": b"\n", b"r": b"\r", b"Z": b"\x1a"}


def read_exact_definition(connection: Connection, schema: str, table: str) -> str:
    """Return the output of SHOW CREATE TABLE without corrupting the string literals in its expressions.

    The server normally treats this text as utf8mb3, and replaces emoji and bytes of other character sets with question
    marks.

    Args:
        connection: A connection whose character_set_results is utf8mb4. It is reset to utf8mb4 afterwards.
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
