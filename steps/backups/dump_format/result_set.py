"""Reads a result set from the MySQL wire protocol directly as dump lines.

Lines are built on the client, because building them with CONCAT would triple the server's work. Rows of any length pass
through fixed-size buffers.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from steps.backups.dump_format.row_parser import InvalidRows, RowParser
from steps.clients.mysql.connection import Connection
from steps.core.errors import StepError

READ_BYTES = 128 * 1024
"""Maximum number of bytes that are parsed at once."""
BLOCK_BYTES = 512 * 1024
"""Number of output bytes to accumulate before yielding them as one block of dump lines."""
MAX_GROWTH = 3
"""Maximum number of output bytes per input byte.

The worst case is NULL, which arrives as one byte and is written as three: a backslash, an N and a tab.
"""
SLACK = 8
"""Room for the Base64 digits of bytes from the previous input."""


@dataclass(frozen=True)
class Block:
    """A block of dump lines. A large row can span several blocks.

    Attributes:
        data: The lines. The buffer is valid only until the next block is requested.
        rows: Number of rows that end in this block.
    """

    data: bytes | memoryview
    rows: int


class ResultSetReader:
    """Converts the packets of one result set to lines. `kinds` holds ESCAPED, PLAIN or BASE64 for each column."""

    def __init__(self, kinds: Sequence[int]) -> None:
        self._in, self._out = bytearray(READ_BYTES), bytearray(BLOCK_BYTES + MAX_GROWTH * READ_BYTES + SLACK)
        self._parser = RowParser(kinds, self._in, self._out)
        self._unparsed = 0

    @property
    def length(self) -> int:
        """The size of the lines that `block` would return."""
        return self._parser.length

    @property
    def ended(self) -> bool:
        return self._parser.has_ended

    @property
    def room(self) -> memoryview:
        """The unused part of the input buffer, which receives the next socket read."""
        return memoryview(self._in)[self._unparsed : READ_BYTES]

    @property
    def text(self) -> bytes:
        """The EOF or error packet that follows the rows."""
        return self._parser.last_packet

    def feed(self, count: int) -> None:
        """Parse `count` bytes that were just read into `room`. Raise StepError if they are not valid row packets."""
        total = self._unparsed + count
        try:
            used = self._parser.parse(total)
        except InvalidRows as error:
            raise StepError(
                f"Cannot parse the rows that the server sent: {error}. Please report this as a bug, with the "
                "table's definition."
            ) from error
        self._unparsed = total - used
        self._in[: self._unparsed] = self._in[used:total]

    def block(self) -> Block:
        """Return the dump lines produced so far as a `Block`, and empty the output buffer."""
        block = Block(memoryview(self._out)[: self.length], self._parser.rows)
        self._parser.length = self._parser.rows = 0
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
