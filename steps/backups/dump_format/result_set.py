"""Converts a result set from the MySQL wire protocol directly to dump lines, using LuaJIT to parse the packets.

Lines are built on the client, because building them with CONCAT would triple the server's work. Rows of any length pass
through fixed-size buffers. The parser in ``rows.lua`` is fifteen times as fast as a Python loop.
"""

import ctypes
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

lazy from lupa.luajit21 import LuaError

from steps.clients.mysql.connection import Connection
from steps.core.errors import StepError
from steps.core.lua import run_lua

READ_BYTES = 128 * 1024
"""Maximum number of bytes that are parsed at once."""
BLOCK_BYTES = 512 * 1024
"""Number of output bytes to accumulate before yielding them as one block of dump lines."""
MAX_GROWTH = 3
"""Maximum number of output bytes per input byte.

The worst case is NULL, which arrives as one byte and is written as three: a backslash, an N and a tab.
"""
SLACK = 64

ESCAPED, PLAIN, BASE64 = 0, 1, 2
"""Column encodings: escaped text, text that needs no escaping (numbers and times), and Base64.

``rows.lua`` uses the same values.
"""


@dataclass(frozen=True)
class Block:
    """A block of dump lines. A large row can span several blocks.

    Attributes:
        data: The lines. The buffer is valid only until the next block is requested.
        rows: Number of rows that end in this block.
    """

    data: bytes | memoryview
    rows: int


_PARSER = Path(__file__).with_name("rows.lua")


class ResultSetReader:
    """Converts the packets of one result set to lines. `kinds` holds ESCAPED, PLAIN or BASE64 for each column."""

    def __init__(self, kinds: Sequence[int]) -> None:
        lua, new_parser = run_lua(_PARSER)
        self._feed, self._text = new_parser(lua.table_from(list(kinds)))
        # The spare bytes (`SLACK`) let the parser read and write up to 16 bytes past the end of a field.
        self._in, self._out = bytearray(READ_BYTES + SLACK), bytearray(BLOCK_BYTES + MAX_GROWTH * READ_BYTES + SLACK)
        self._in_address, self._out_address = (
            ctypes.addressof(ctypes.c_char.from_buffer(buffer)) for buffer in (self._in, self._out)
        )
        self._unparsed = 0
        self.length = self.rows = self.ended = 0

    @property
    def room(self) -> memoryview:
        """The unused part of the input buffer, which receives the next socket read."""
        return memoryview(self._in)[self._unparsed : READ_BYTES]

    @property
    def text(self) -> bytes:
        """The EOF or error packet that follows the rows."""
        return bytes(self._text())

    def feed(self, count: int) -> None:
        """Parse `count` bytes that were just read into `room`. Raise StepError if they are not valid row packets."""
        total = self._unparsed + count
        try:
            used, self.length, rows, self.ended = self._feed(self._in_address, total, self._out_address, self.length)
        except LuaError as error:
            reason = str(error).split("\n")[0]
            raise StepError(
                f"Cannot parse the rows that the server sent: {reason}. Please report this as a bug, with the "
                "table's definition."
            ) from error
        self.rows += int(rows)
        self._unparsed = total - used
        self._in[: self._unparsed] = self._in[used:total]

    def block(self) -> Block:
        """Return the dump lines produced so far as a `Block`, and empty the output buffer."""
        block = Block(memoryview(self._out)[: self.length], self.rows)
        self.length = self.rows = 0
        return block


def read_blocks(connection: Connection, sql: str, kinds: Sequence[int]) -> Iterator[Block]:
    """Run a query and yield its rows as blocks of lines.

    Args:
        connection: A :mod:`steps.clients.mysql.driver` connection. It must not run other statements during the
            iteration.
        sql: A SELECT statement with one column for each item in `kinds`.

    Raises:
        mysql.connector.Error: The query failed or the connection was lost.
        StepError: The response does not consist of valid row packets.
    """
    lines = ResultSetReader(kinds)
    for count in connection.raw_rows(sql, lambda: lines.room):
        lines.feed(count)
        if lines.ended:
            if lines.length:
                yield lines.block()
            connection.raw_rows_end(lines.text)
            return
        if lines.length >= BLOCK_BYTES:
            yield lines.block()
