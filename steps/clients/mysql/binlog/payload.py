"""Expands compressed transactions (binlog_transaction_compression) into their events."""

import io
from collections import deque
from collections.abc import Iterable, Iterator
from itertools import chain
from typing import IO, cast

import zstandard

from steps.clients.mysql.binlog.events import HEADER, PAYLOAD, BinlogReader, Event, payload_header
from steps.clients.mysql.binlog.rows import EventBody


def plain_events(events: Iterable[Event], checksum_bytes: int) -> Iterator[Event]:
    """Yield the events, replacing each compressed transaction with the events that it contains.

    The inner events have no checksums. They are padded with zeros, so that all events have the same layout.
    Ignorable events are left out.
    """
    for event in events:
        if event.type == PAYLOAD:
            yield from (inner for inner in _expand(event, checksum_bytes) if not inner.is_ignorable)
        elif not event.is_ignorable:
            yield event


def _expand(payload: Event, checksum_bytes: int) -> Iterator[Event]:
    body = EventBody(payload, payload_header(payload)[1], checksum_bytes)
    plain = zstandard.ZstdDecompressor().stream_reader(cast(IO[bytes], body), read_across_frames=True, closefd=False)
    file = io.BufferedReader(cast(io.RawIOBase, plain))
    reader, checksum = BinlogReader(file.read), bytes(checksum_bytes)
    while header := file.read(HEADER.size):
        event, length = reader.read_event(header)
        data = event.data[:9] + (length + checksum_bytes).to_bytes(4, "little") + event.data[13:]
        yield Event(data, chain(event.rest, [checksum])) if event.rest else Event(data + checksum)
        deque(event.rest, maxlen=0)
