"""Streaming parser for binary log events and transactions, with bounded memory use.

The layouts are those of MySQL 8.0.2 and later. See `libs/mysql/binlog/event` in the MySQL source, and
`libs/mysql/serialization/readme.md` for tagged GTIDs. Existing libraries load each event into memory, and an event
can be as large as 1 GB.
"""

import struct
import uuid
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from datetime import datetime
from functools import lru_cache
from typing import NamedTuple
from zlib import crc32

from steps.clients.mysql.gtid import Gtid
from steps.core.errors import StepError
from steps.core.timestamps import from_microseconds

MAGIC = b"\xfebin"
HEADER = struct.Struct("<IBIIIH")
"""The common event header: Unix time, type, server ID, length, position of the next event, and flags."""
QUERY, STOP, ROTATE, FORMAT_DESCRIPTION, HEARTBEAT = 2, 3, 4, 15, 27
GTID, PREVIOUS_GTIDS, PAYLOAD, HEARTBEAT_V2, TAGGED_GTID = 33, 35, 40, 41, 42
XID, VIEW_CHANGE, XA_PREPARE = 16, 37, 38
CHECKSUM_BYTES = 4
CHUNK_BYTES = 1 << 20

_BETWEEN_TRANSACTIONS = frozenset({STOP, ROTATE, FORMAT_DESCRIPTION, HEARTBEAT, PREVIOUS_GTIDS, HEARTBEAT_V2})
_IGNORABLE, _LAST_KNOWN_TYPE = 28, TAGGED_GTID
_FLAGS_OFFSET, _MAY_BE_IGNORED = 17, 0x80
_ORIGINAL_TIME_OFFSET = HEADER.size + 49
"""Offset of the original commit timestamp in a GTID event.

The field is present only if the highest bit of the preceding immediate commit timestamp is set.
"""
_INTACT = 0x2144DF1C
"""The CRC-32 of any byte string that ends with its own CRC-32."""


class CorruptBinlog(StepError):
    """The binary log data is corrupt."""


class Event(NamedTuple):
    """One event, including its header and checksum.

    Attributes:
        data: The whole event, or the first `CHUNK_BYTES` of a large event.
        rest: The remaining chunks of a large event, which must be read before the next event. The last chunk is the
            checksum (empty in a log without checksums), and is yielded only if the checksum is correct.
    """

    data: bytes
    rest: Iterable[bytes] = ()

    @property
    def type(self) -> int:
        return self.data[4]

    @property
    def is_ignorable(self) -> bool:
        """Whether the event's type has no known meaning, and its header permits a reader to skip it."""
        code = self.data[4]
        is_unknown = code > _LAST_KNOWN_TYPE or code == _IGNORABLE
        return is_unknown and bool(self.data[_FLAGS_OFFSET] & _MAY_BE_IGNORED)


@dataclass(slots=True)
class Transaction:
    """One transaction in an event stream.

    Attributes:
        committed: Commit time, by the clock of the server that first committed the transaction.
        size: Total size of the events, in bytes.
        events: The events, starting with the GTID event. They can be read only once, before the next transaction.
    """

    gtid: Gtid
    committed: datetime
    size: int
    events: Iterator[Event]


class BinlogReader:
    """Reads a binary log, starting after its magic number, and verifies every checksum.

    Args:
        read: Returns the requested number of bytes, or fewer at the end of the log.

    Attributes:
        format_description: The most recent format description event.
        checksum_bytes: Length of each event's checksum, according to the format description.
    """

    def __init__(self, read: Callable[[int], bytes]) -> None:
        self._read = read
        self.format_description = b""
        self.checksum_bytes = 0

    def __iter__(self) -> Iterator[Transaction | Event]:
        """Yield the transactions and the events between them.

        Raises:
            CorruptBinlog: A checksum is wrong, or the sequence of events is invalid.
        """
        while header := self._read(HEADER.size):
            event, length = self.read_event(header)
            if event.type in (GTID, TAGGED_GTID):
                try:
                    gtid, microseconds, size = (_gtid if event.type == GTID else _tagged_gtid)(event.data)
                # Without checksums, a damaged event is not noticed until parsing fails.
                except (struct.error, LookupError, ValueError) as error:
                    raise CorruptBinlog("a GTID event cannot be read") from error
                events = self._events(event, size - length)
                yield Transaction(gtid, from_microseconds(microseconds), size, events)
                _drain(events)
            elif event.type in _BETWEEN_TRANSACTIONS or event.is_ignorable:
                yield event
                _drain(event.rest)
            else:
                raise CorruptBinlog(f"an event of type {event.type} is outside of any transaction")

    def transactions(self) -> Iterator[Transaction]:
        return (item for item in self if isinstance(item, Transaction))

    def statement(self, event: Event) -> tuple[str, str]:
        """Return the default schema and the SQL text of a query event. The text of a large event is truncated."""
        schema_length, _error, status_length = struct.unpack_from("<BHH", event.data, HEADER.size + 8)
        end = len(event.data) - (0 if event.rest else self.checksum_bytes)
        body = event.data[HEADER.size + 13 + status_length : end]
        return body[:schema_length].decode(errors="replace"), body[schema_length + 1 :].decode(errors="replace")

    def read_event(self, header: bytes) -> tuple[Event, int]:
        """Return the event whose header was just read, and its length."""
        length = int.from_bytes(header[9:13], "little")
        if len(header) < HEADER.size or length < HEADER.size:
            raise CorruptBinlog("an event header is truncated or damaged")
        if length > CHUNK_BYTES + CHECKSUM_BYTES:
            data = header + self._exactly(CHUNK_BYTES - HEADER.size)
            return Event(data, self._rest(data, length)), length
        data = header + self._exactly(length - HEADER.size)
        if header[4] == FORMAT_DESCRIPTION:
            self.format_description = data
            self.checksum_bytes = CHECKSUM_BYTES if data[-CHECKSUM_BYTES - 1] else 0
        if self.checksum_bytes and crc32(data) != _INTACT:
            raise _wrong_checksum(data)
        return Event(data), length

    def _events(self, first: Event, remaining: int) -> Iterator[Event]:
        yield first
        while remaining > 0:
            event, length = self.read_event(self._read(HEADER.size))
            remaining -= length
            if remaining < 0:
                raise CorruptBinlog("a transaction is longer than its GTID event specifies")
            # Reject a format description event inside a transaction.
            # A damaged event can look like a format description, and accepting it could turn off checksum verification.
            if event.type == FORMAT_DESCRIPTION:
                raise CorruptBinlog("a transaction contains a format description event")
            yield event
            if event.rest:
                _drain(event.rest)

    def _rest(self, data: bytes, length: int) -> Iterator[bytes]:
        crc = crc32(data)
        for left in range(length - len(data) - self.checksum_bytes, 0, -CHUNK_BYTES):
            chunk = self._exactly(min(left, CHUNK_BYTES))
            crc = crc32(chunk, crc)
            yield chunk
        checksum = self._exactly(self.checksum_bytes)
        if checksum and crc32(checksum, crc) != _INTACT:
            raise _wrong_checksum(data)
        yield checksum

    def _exactly(self, size: int) -> bytes:
        data = self._read(size)
        if len(data) < size:
            raise CorruptBinlog("an event is truncated")
        return data


def event_body(event: Event, checksum_bytes: int) -> bytes:
    """Return the bytes between an event's header and its checksum."""
    data = b"".join([event.data, *event.rest])
    return data[HEADER.size : len(data) - checksum_bytes]


def new_event(like: Event, body: bytes, checksum_bytes: int) -> Event:
    """Return an event with a new body and the same header as the event `like`. The checksum is filled with zeros."""
    seconds, kind, server, _, position, flags = HEADER.unpack_from(like.data)
    length = HEADER.size + len(body) + checksum_bytes
    data, checksum = HEADER.pack(seconds, kind, server, length, position, flags) + body, bytes(checksum_bytes)
    if len(data) <= CHUNK_BYTES:
        return Event(data + checksum)
    first, *rest = (data[at : at + CHUNK_BYTES] for at in range(0, len(data), CHUNK_BYTES))
    return Event(first, iter([*rest, checksum]))


def packed_integer(data: bytes, at: int) -> tuple[int, int]:
    """Return the length-encoded integer at an offset, and the offset that follows it."""
    if data[at] < 252:
        return data[at], at + 1
    end = at + 1 + {252: 2, 253: 3}.get(data[at], 8)
    return int.from_bytes(data[at + 1 : end], "little"), end


def payload_header(event: Event) -> tuple[int, int]:
    """Return the uncompressed size of a compressed transaction, and the offset of its zstd stream in the event."""
    at, fields = HEADER.size, {}
    while field := event.data[at]:
        length, at = packed_integer(event.data, at + 1)
        fields[field] = packed_integer(event.data, at)[0]
        at += length
    return fields.get(3, 0), at + 1


def lacks_original_time(event: Event) -> bool:
    """Return whether a GTID event's original commit time is 0, as in transactions replicated from MySQL 5.7.

    `Transaction.committed` is then the commit time on the server that wrote the log.
    """
    at = _ORIGINAL_TIME_OFFSET
    return event.type == GTID and event.data[at - 1] >= 0x80 and not any(event.data[at : at + 7])


def _wrong_checksum(data: bytes) -> CorruptBinlog:
    return CorruptBinlog(f"the event that ends at position {HEADER.unpack_from(data)[4]} has a wrong checksum")


def _drain(items: Iterable[object]) -> None:
    for _ in items:
        pass


@lru_cache(maxsize=256)
def _uuid(raw: bytes) -> str:
    return str(uuid.UUID(bytes=raw))


def _gtid(data: bytes) -> tuple[Gtid, int, int]:
    """Return a GTID event's GTID, commit time in microseconds, and transaction length."""
    source, number, timestamp = struct.unpack_from("<x16sq17x7s", data, HEADER.size)
    has_original, committed = divmod(int.from_bytes(timestamp, "little"), 1 << 55)
    at = _ORIGINAL_TIME_OFFSET
    if has_original:
        committed, at = int.from_bytes(data[at : at + 7], "little") or committed, at + 7
    return Gtid(_uuid(source), number), committed, packed_integer(data, at)[0]


def _tagged_gtid(data: bytes) -> tuple[Gtid, int, int]:
    """Return a tagged GTID event's GTID, commit time in microseconds, and transaction length.

    The event consists of numbered fields that are encoded as variable-length integers.
    """
    at = HEADER.size

    def integer() -> int:
        nonlocal at
        # The integer's length in bytes is the number of trailing 1 bits in its first byte, plus one.
        size = (data[at] ^ (data[at] + 1)).bit_length()
        at += size
        return int.from_bytes(data[at - size : at], "little") >> min(size, 8)

    for _ in ("version", "size", "last required field"):
        integer()
    source_field, number_field, tag_field, immediate_field, original_field, length_field = 1, 2, 3, 6, 7, 8
    source, fields = "", dict[int, int]()
    while length_field not in fields:
        field = integer()
        if field == source_field:
            source = _uuid(bytes(integer() for _ in range(16)))
        elif field == tag_field:
            length = integer()
            source, at = f"{source}:{data[at : at + length].decode()}".rstrip(":"), at + length
        else:
            fields[field] = integer()
    number = fields[number_field] >> 1  # Drop the lowest bit, which encodes the sign of the transaction number.
    return Gtid(source, number), fields.get(original_field) or fields[immediate_field], fields[length_field]
