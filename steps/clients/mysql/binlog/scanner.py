"""Checks binlog events in compiled code, and yields singly only the transactions that need a decision.

A transaction is ordinary if it has only row changes, has an untagged GTID, and fits in the input buffer. Consecutive
ordinary transactions become one `Batch`. `BinlogReader` reads all others, and reports all damage.
"""

import io
import sys
import uuid
from array import array
from bisect import bisect_left
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from enum import IntFlag
from functools import cached_property
from importlib.machinery import EXTENSION_SUFFIXES

from steps.clients.mysql.binlog import event_loops
from steps.clients.mysql.binlog.event_loops import FIELDS, BlockChecker
from steps.clients.mysql.binlog.events import HEADER, BinlogReader, Event, Transaction
from steps.clients.mysql.binlog.rows import TABLE_ID, TableMap, read_table_map
from steps.clients.mysql.gtid import Gtid, GtidSet
from steps.core.byte_map import ByteMap
from steps.core.compiled import warn_if_slow
from steps.core.timestamps import from_microseconds

USES_BATCHES = event_loops.__file__.endswith(tuple(EXTENSION_SUFFIXES))
"""Unless the loops are compiled, `BinlogReader` is faster, because it has zlib compute the checksums."""

_MOST_TRANSACTIONS = 8192
_NO_NUMBERS, _ALL_NUMBERS = array("q"), array("q", [0, 2**63 - 1])
_UUID = slice(HEADER.size + 1, HEADER.size + 17)
_PACKET_OVERHEAD = 5
_AFTER_ROW_FLAGS = TABLE_ID.stop + 2


class Handling(IntFlag):
    """The treatment of a table's row events. `event_loops` uses the same values.

    To show an event is to yield its whole transaction as a `Transaction`. An update or a delete is unlogged if the
    server would not have logged its cascades. `SHOW_REPLACE` shows an insert that follows a delete in one statement.
    """

    PASS = 0
    SHOW = 1
    OMIT = 2
    SHOW_UNLOGGED_UPDATES = 4
    SHOW_UNLOGGED_DELETES = 8
    SHOW_REPLACE = 16


@dataclass(frozen=True, kw_only=True)
class Screen:
    """Selects the transactions that a scanner's caller needs. The caller must also handle ordinary ones that are shown.

    Attributes:
        wanted: The transactions to yield, or None for all. The others are only checked.
        shown: Transactions that are never part of a batch.
        shown_indexes: The same, by their `Scanner.index`, in ascending order.
        handling: Decides on a table. If it is None, tables do not matter, and compressed transactions are ordinary too.
        version: Returns a value that changes if an earlier result of `handling`, other than SHOW, may no longer hold.
            It is called after each transaction that is not part of a batch.
    """

    wanted: GtidSet | None = None
    shown: GtidSet = field(default_factory=GtidSet)
    shown_indexes: Sequence[int] = ()
    handling: Callable[[TableMap], Handling] | None = None
    version: Callable[[], object] = lambda: None


@dataclass(frozen=True, kw_only=True)
class Batch:
    """Consecutive ordinary transactions with one UUID. Each sequence has an item for each of them, in the log's order.

    Attributes:
        data: The events, whose checksums are correct.
        times: Original commit times, in microseconds.
        kept: The number of row events that are not omitted.
        largest: Size of the largest transaction, before compression.
    """

    data: bytes
    source: str
    numbers: Sequence[int]
    times: Sequence[int]
    server_ids: Sequence[int]
    kept: Sequence[int]
    largest: int
    _checksum_bytes: int
    _handlings: ByteMap | None

    @cached_property
    def gtids(self) -> GtidSet:
        return GtidSet.of_numbers(self.source, self.numbers)

    @property
    def last(self) -> Gtid:
        return Gtid(self.source, self.numbers[-1])

    def commits(self) -> Iterator[tuple[Gtid, datetime]]:
        """Yield the GTID and the commit time of each transaction."""
        for number, time in zip(self.numbers, self.times, strict=True):
            yield Gtid(self.source, number), from_microseconds(time)

    def rewritten(self, server_id: int, position: int, keeps_text: bool) -> bytes:
        """Return the events for a replica's log at `position`, without those of the tables that the screen omits.

        The screen must have a `handling`, and this must be called in the thread that scans.

        Args:
            keeps_text: Whether to keep the events that hold the SQL text of row changes.
        """
        assert self._handlings is not None
        target = bytearray(len(self.data))
        arguments = (self._checksum_bytes, self._handlings, keeps_text, server_id, position)
        return bytes(memoryview(target)[: event_loops.rewrite(self.data, target, *arguments)])


class Scanner(BinlogReader):
    """A binlog reader that can also read in batches. It reads all of a file's buffer at once, so that should be large.

    Attributes:
        index: The number of transactions that the current `scan` has passed before its latest item.
    """

    def __init__(self, file: io.BufferedReader) -> None:
        super().__init__(file.read)
        self._file = file
        self.index = 0

    def scan(self, screen: Screen, count: int = sys.maxsize) -> Iterator[Batch | Transaction | Event]:
        """Yield up to `count` transactions, singly or in batches, and the events between them.

        Raises:
            CorruptBinlog: A checksum is wrong, or the sequence of events is invalid.
        """
        warn_if_slow()
        items = iter(self)
        block = _Block(self._file, screen) if USES_BATCHES else None
        self.index = 0
        while self.index < count:
            limit = min(count, _next_shown(screen, self.index)) - self.index
            if block and (found := block.take_batch(limit, self.checksum_bytes)):
                batch, is_wanted = found
                if is_wanted:
                    yield batch
                self.index += len(batch.numbers)
                continue
            if (item := next(items, None)) is None:
                return
            yield from self._show(item, screen)
            if block:
                block.check_version()

    def _show(self, item: Transaction | Event, screen: Screen) -> Iterator[Transaction | Event]:
        """Yield an item if it is wanted, and then read what the caller has left of it."""
        if isinstance(item, Event):
            yield item
            deque(item.rest, maxlen=0)
            return
        events = item.events
        if screen.wanted is None or item.gtid in screen.wanted:
            yield item
        deque(events, maxlen=0)
        self.index += 1


class _Block:
    """A copy of a file's buffer, and a screen in the form that `BlockChecker` needs."""

    def __init__(self, file: io.BufferedReader, screen: Screen) -> None:
        self._file = file
        self._screen = screen
        self._data = b""
        self._start = 0
        self._found = array("q", [0]) * (_MOST_TRANSACTIONS * FIELDS)
        self._checker: BlockChecker | None = None
        self._wanted = None if screen.wanted is None else _bounds_by_uuid(screen.wanted)
        self._shown = _bounds_by_uuid(screen.shown)
        self._forget_handlings()

    def take_batch(self, limit: int, checksum_bytes: int) -> tuple[Batch, bool] | None:
        """Read the next ordinary transactions, and return them with whether they are wanted."""
        at = self._offset()
        checker = self._checker = self._checker or BlockChecker(self._data, self._handlings, self._found)
        source = self._data[at + _UUID.start : at + _UUID.stop]
        wanted = _ALL_NUMBERS if self._wanted is None else self._wanted.get(source, _NO_NUMBERS)
        shown = self._shown.get(source, _NO_NUMBERS)
        while not (count := checker.scan(at, checksum_bytes, limit, wanted, shown)):
            if not checker.unknown_map or not self._ask_handling(checker.unknown_map, checksum_bytes):
                return None
        data = self._file.read(checker.end - at)
        integers = memoryview(self._found[: count * FIELDS])
        batch = Batch(
            data=data,
            source=str(uuid.UUID(bytes=source)),
            numbers=integers[0::FIELDS],
            times=integers[1::FIELDS],
            server_ids=integers[2::FIELDS],
            kept=integers[3::FIELDS],
            largest=checker.largest,
            _checksum_bytes=checksum_bytes,
            _handlings=self._handlings,
        )
        return batch, checker.are_wanted

    def check_version(self) -> None:
        if self._screen.version() != self._version:
            self._forget_handlings()

    def _offset(self) -> int:
        """Return the file's position in the copy, after renewing a copy that has been read to its end."""
        position = self._file.tell()
        if position - self._start >= len(self._data):
            self._data = self._file.peek()
            self._checker = None
            self._start = position
        return position - self._start

    def _forget_handlings(self) -> None:
        self._version = self._screen.version()
        self._handlings = ByteMap() if self._screen.handling else None
        self._checker = None

    def _ask_handling(self, at: int, checksum_bytes: int) -> bool:
        """Ask the screen about the table map at an offset, and return whether the check can go on."""
        end = at + HEADER.unpack_from(self._data, at)[3]
        try:
            table = read_table_map(Event(self._data[at:end]), checksum_bytes)
        except IndexError:
            # The table map is damaged, which the caller finds if it needs this event.
            return False
        handling = self._screen.handling(table) if self._screen.handling else Handling.PASS
        if Handling.SHOW in handling:
            # This is not remembered, because a caller often needs only the first transaction of a table.
            return False
        assert self._handlings is not None
        self._handlings.put(self._data[at + _AFTER_ROW_FLAGS : end - checksum_bytes], 0, int(handling))
        return True


def pack_events(events: bytes, sequence: int) -> tuple[bytes, int]:
    """Return a replication packet for each of a batch's events, and the next packet's sequence number."""
    packets = bytearray(len(events) + len(events) // HEADER.size * _PACKET_OVERHEAD)
    size, sequence = event_loops.pack(events, packets, sequence)
    return bytes(memoryview(packets)[:size]), sequence


def unpack_events(packets: bytes) -> tuple[bytes, int]:
    """Return the events in the leading whole packets of a binlog dump, and the size of those packets."""
    if not USES_BATCHES:
        return b"", 0
    events = bytearray(len(packets))
    written, size = event_loops.unpack(packets, events)
    return bytes(memoryview(events)[:written]), size


def _next_shown(screen: Screen, index: int) -> int:
    at = bisect_left(screen.shown_indexes, index)
    return screen.shown_indexes[at] if at < len(screen.shown_indexes) else sys.maxsize


def _bounds_by_uuid(gtids: GtidSet) -> dict[bytes, array[int]]:
    untagged = {source: intervals for source, intervals in gtids.parts.items() if ":" not in source}
    return {
        uuid.UUID(source).bytes: array("q", [number for interval in intervals for number in interval])
        for source, intervals in untagged.items()
    }
