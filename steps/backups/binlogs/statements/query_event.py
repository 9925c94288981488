"""Reads and writes query events, as defined in `libs/mysql/binlog/event/statement_events.h` of the MySQL source."""

import codecs
import struct
from dataclasses import dataclass
from functools import cache

lazy from mysql.connector.charsets import MYSQL_CHARACTER_SETS

from steps.clients.mysql.binlog.events import HEADER, QUERY, Event, event_body, new_event

_POST_HEADER = struct.Struct("<IIBHH")
"""Thread ID, execution time, schema name length, error code and length of the status variables."""
_FLAGS, _SQL_MODE, _AUTO_INCREMENT, _CHARSET, _CATALOG = 0, 1, 3, 4, 6
_STATUS_BYTES = {_FLAGS: 4, _SQL_MODE: 8, _AUTO_INCREMENT: 4, _CHARSET: 6}
_NO_FOREIGN_KEY_CHECKS = 1 << 26
_THREAD_SPECIFIC = 0x4
_CODECS = {
    "latin1": "cp1252",
    "latin7": "iso8859_13",
    "koi8r": "koi8_r",
    "koi8u": "koi8_u",
    "macce": "mac_latin2",
    "eucjpms": "euc_jp",
    "ascii": "utf-8",
}
"""Maps MySQL character set names to Python codec names.

A name is listed only if Python does not know it or uses it for a different encoding.
"""


@dataclass(frozen=True)
class Query:
    """A statement with the state of the session that ran it.

    Attributes:
        event: The event's header. Its data may be incomplete.
        prefix: The event's body up to the statement.
        sql: The statement. Bytes that are invalid in `encoding` are kept as surrogates.
        encoding: The Python codec for the session's character set.
        server_charset: The default character set for new schemas.
        sql_mode: The session's SQL mode as a bit mask.
    """

    event: Event
    prefix: bytes
    schema: str
    sql: str
    encoding: str
    server_charset: str
    sql_mode: int
    thread: int

    @property
    def uses_temporary_table(self) -> bool:
        """Whether the server marked the statement as dependent on its session."""
        return bool(HEADER.unpack_from(self.event.data)[5] & _THREAD_SPECIFIC)

    @property
    def readable(self) -> str:
        """The statement with U+FFFD in place of invalid bytes."""
        return self.sql.encode(self.encoding, "surrogateescape").decode(self.encoding, "replace")

    def rewritten(self, sql: str, checksum_bytes: int, *, check_foreign_keys: bool = True) -> Event:
        """Return an event that runs another statement in the same session state."""
        prefix, flags_at = bytearray(self.prefix), _POST_HEADER.size + 1
        # If the event has session flags, they are always its first status variable.
        if not check_foreign_keys and prefix[_POST_HEADER.size] == _FLAGS:
            (flags,) = struct.unpack_from("<I", prefix, flags_at)
            struct.pack_into("<I", prefix, flags_at, flags | _NO_FOREIGN_KEY_CHECKS)
        return new_event(self.event, bytes(prefix) + sql.encode(self.encoding, "surrogateescape"), checksum_bytes)


def is_begin(event: Event, checksum_bytes: int) -> bool:
    """Return whether a query event is BEGIN, without parsing it."""
    return not event.rest and event.data.endswith(b"\0BEGIN", 0, len(event.data) - checksum_bytes)


def read_query(event: Event, checksum_bytes: int, *, whole: bool = True) -> Query:
    """Read a query event. If `whole` is false, read only the first chunk of a large event."""
    body = event_body(event, checksum_bytes) if whole or not event.rest else event.data[HEADER.size :]
    thread, _, schema_length, _, status_length = _POST_HEADER.unpack_from(body)
    schema_at = _POST_HEADER.size + status_length
    status, sql_at = _read_status(body[_POST_HEADER.size : schema_at]), schema_at + schema_length + 1
    # The status variable `_CHARSET` packs the client, connection and server collation IDs, 16 bits each.
    collations = status.get(_CHARSET, 0)
    encoding = _encoding(_charset(collations & 0xFFFF))
    return Query(
        event=Event(event.data[: HEADER.size]),
        prefix=body[:sql_at],
        schema=body[schema_at : sql_at - 1].decode(errors="replace"),
        sql=body[sql_at:].decode(encoding, "surrogateescape"),
        encoding=encoding,
        server_charset=_charset(collations >> 32),
        sql_mode=status.get(_SQL_MODE, 0),
        thread=thread,
    )


def control_event(like: Event, sql: str, checksum_bytes: int) -> Event:
    """Return a BEGIN or COMMIT event that has the same timestamp as the event `like`."""
    header = HEADER.pack(HEADER.unpack_from(like.data)[0], QUERY, 0, 0, 0, 0)
    return new_event(Event(header), _POST_HEADER.pack(0, 0, 0, 0, 0) + b"\0" + sql.encode(), checksum_bytes)


def _read_status(data: bytes) -> dict[int, int]:
    """Parse a query event's status variables, stopping after the character set. The remaining ones are not needed."""
    values, at = {}, 0
    while at < len(data) and (data[at] in _STATUS_BYTES or data[at] == _CATALOG):
        size = _STATUS_BYTES.get(data[at]) or 1 + data[at + 1]
        values[data[at]] = int.from_bytes(data[at + 1 : at + 1 + size], "little")
        at += 1 + size
    return values


def _charset(collation: int) -> str:

    known = MYSQL_CHARACTER_SETS[collation] if collation < len(MYSQL_CHARACTER_SETS) else None
    return known[0] if known else ""


@cache
def _encoding(charset: str) -> str:
    try:
        return codecs.lookup(_CODECS.get(charset, charset)).name
    except LookupError:  # Fall back to UTF-8 if Python has no such codec, as for utf8mb3, utf8mb4 and binary.
        return "utf-8"
