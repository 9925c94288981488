"""Presents the transactions of a recovery plan as the binary log of a replication source."""

import struct
import threading
import time
from bisect import bisect_left
from collections import deque
from collections.abc import Collection, Iterable, Iterator
from contextlib import closing
from itertools import chain, islice
from zlib import crc32

from steps.backups.binlogs.archive.documents import Piece
from steps.backups.binlogs.impact.editor import edit_transaction, handling_under
from steps.backups.binlogs.impact.script import Position, Script
from steps.backups.binlogs.recovery_plan import RecoveryPlan
from steps.backups.binlogs.statements.accounts import parse_account_change
from steps.backups.binlogs.statements.statement import parse
from steps.backups.binlogs.two_phase import Part, Phase
from steps.backups.dump_format.server_schema import Selection
from steps.backups.encryption import Keyring
from steps.clients.mysql.binlog.events import (
    CHECKSUM_BYTES,
    HEADER,
    MAGIC,
    QUERY,
    ROTATE,
    BinlogReader,
    Event,
    Transaction,
)
from steps.clients.mysql.binlog.protocol import SERVER_ID
from steps.clients.mysql.binlog.rows import TableMap
from steps.clients.mysql.binlog.scanner import Batch, Handling, Scanner, Screen
from steps.clients.mysql.gtid import Gtid, GtidSet
from steps.clients.mysql.tokens import Name

AHEAD_BYTES = 256 << 20
"""Maximum bytes sent to the replica but not yet applied. This bounds the relay logs on its data volume."""
KEEPALIVE_SECONDS = 20.0
"""Keepalive interval. It is well below `replica_net_timeout`, after which a replica reconnects."""
_ARTIFICIAL = 0x20


class ArchiveFeed:
    """Supplies a replica with the transactions of a recovery plan, skipping those that it has already executed.

    Args:
        administrator: The replica's root account, which archived statements must not change.
        script: Edits that adapt the events to the replica. By default the events are sent unchanged.

    Attributes:
        applied: The replica's executed GTID set. The caller keeps it up to date.
        prepared: The XIDs that an earlier replay has left prepared on the replica. The caller sets them.
        withheld: Statements that were not sent because they change cluster-specific accounts. Maps each GTID to the
            ordinary users that the same statement would also have changed.
        ended: Set by the caller to stop the feed.
    """

    def __init__(self, plan: RecoveryPlan, keyring: Keyring | None, administrator: str, script: Script | None) -> None:
        self._plan, self._keyring, self._script = plan, keyring, script or Script()
        administrators = (administrator, plan.archive.history.administrator)
        self._accounts = Selection(exclude_users=administrators, operator_accounts=self._script.operator_accounts)
        self._to_send = plan.gtids - self._script.left_out
        self._edited = _edited_transactions(self._script)
        self.applied = GtidSet()
        self.prepared: Collection[str] = ()
        self._second_parts: dict[str, Gtid] = {}
        self.withheld: dict[Gtid, list[str]] = {}
        self.ended = threading.Event()

    @property
    def remaining(self) -> GtidSet:
        return self._to_send - self.applied - GtidSet.of(self.withheld.copy())

    def __call__(self, known: GtidSet) -> Iterator[Event | None]:
        """Yield the events of `in_batches` one by one."""
        for item in self.in_batches(known):
            yield from _split(item) if isinstance(item, bytes) else [item]

    def in_batches(self, known: GtidSet) -> Iterator[Event | bytes | None]:
        """Yield the events to send over one replica connection, skipping the transactions in `known`."""
        wanted = self._to_send - known
        output = OutputLog()
        sent: deque[tuple[GtidSet, int]] = deque()
        with closing(self._plan.open(wanted, self._keyring)) as pieces:
            for piece, reader in pieces:
                if self.ended.is_set():
                    break
                sent.append((piece.gtids, output.size))
                yield from self._events(piece, reader, wanted, output)
                while sent and output.size - sent[0][1] > AHEAD_BYTES:
                    yield from self._wait_for(sent.popleft()[0], output)
        yield from self._wait_for(self._to_send, output)
        self.ended.wait()

    def _wait_for(self, gtids: GtidSet, output: OutputLog) -> Iterator[Event | None]:
        yield None
        silent_since = time.monotonic()
        while gtids & self.remaining and not self.ended.wait(0.1):
            if time.monotonic() - silent_since > KEEPALIVE_SECONDS:
                silent_since = time.monotonic()
                yield from (*output.next_file(), None)

    def _events(self, piece: Piece, reader: Scanner, wanted: GtidSet, output: OutputLog) -> Iterator[Event | bytes]:
        for item in reader.scan(self._screen(piece, reader, wanted)):
            if isinstance(item, Batch):
                yield from output.continue_from(piece.source, reader)
                # With rules, an event's SQL text may describe changes that are omitted.
                yield output.rewrite_batch(item, keeps_text=not self._script.rules)
            elif isinstance(item, Transaction):
                yield from self._edit(item, piece, reader, output)

    def _screen(self, piece: Piece, reader: Scanner, wanted: GtidSet) -> Screen:
        edited = self._edited.get(piece.number, [])

        def handling(table: TableMap) -> Handling:
            position = Position(piece.number, reader.index)
            return handling_under(self._script.rule(Name(table.schema, table.table), position))

        return Screen(
            wanted=wanted & piece.gtids,
            shown_indexes=edited,
            handling=handling,
            version=lambda: bisect_left(edited, reader.index),
        )

    def _edit(self, transaction: Transaction, piece: Piece, reader: Scanner, output: OutputLog) -> Iterator[Event]:
        meaningful = (event for event in transaction.events if not event.is_ignorable)
        head = list(islice(meaningful, 2))
        if self._withhold(transaction.gtid, reader, head[-1]):
            return
        yield from output.continue_from(piece.source, reader)
        start = Position(piece.number, reader.index)
        events: Iterator[Event] = chain(head, meaningful)
        if not self._rolls_back_prepared(transaction.gtid, head, reader.checksum_bytes):
            events = edit_transaction(self._script, start, events, reader.checksum_bytes)
        yield from map(output.rewrite, events)

    def _rolls_back_prepared(self, gtid: Gtid, head: list[Event], checksum_bytes: int) -> bool:
        """Return whether the replica needs an XA ROLLBACK, even if the script replaces both parts with empty ones."""
        if not self.prepared or head[-1].type != QUERY:
            return False
        part = Part(iter(head), checksum_bytes)
        if not part.is_second or part.xid not in self.prepared:
            return False
        first_with_xid = self._second_parts.setdefault(part.xid, gtid)
        return gtid == first_with_xid and part.phase == Phase.ROLLBACK

    def _withhold(self, gtid: Gtid, reader: BinlogReader, event: Event) -> bool:
        if event.type != QUERY or (sql := reader.statement(event)[1]) == "BEGIN":
            return False
        users = changed_users(sql)
        others = list(filter(self._accounts.user, users))
        if others != users:
            self.withheld[gtid] = others
        return others != users


class OutputLog:
    """Rewrites events with the archive's server ID and with positions in synthetic log files.

    A replica silently drops events that have its own server ID, and the operator uses the same IDs in every cluster.
    """

    def __init__(self) -> None:
        self.size = self._file = self._position = self._checksum_bytes = 0
        self._source, self._description = "", b""

    def continue_from(self, source: str, reader: BinlogReader) -> list[Event]:
        """Return the events that start a new log file, or an empty list if `source` is already the current binlog file.

        A new file is needed because each binlog file has its own logical clock. The replica uses that clock to apply
        transactions in parallel.
        """
        if (source, reader.format_description) == (self._source, self._description):
            return []
        rotate = self._rotate()
        self._source, self._description = source, reader.format_description
        self._checksum_bytes = reader.checksum_bytes
        return [rotate, self.rewrite(Event(self._description), CHECKSUM_BYTES)]

    def next_file(self) -> list[Event]:
        """Return the events that rotate to a new log file with an unchanged format. They serve as a keepalive."""
        return [self._rotate(), self.rewrite(Event(self._description), CHECKSUM_BYTES)] if self._description else []

    def rewrite(self, event: Event, checksum_bytes: int = 0) -> Event:
        """Rewrite `event` as the next event in this log. `checksum_bytes` overrides the log's checksum length."""
        checksum_bytes = checksum_bytes or self._checksum_bytes
        seconds, kind, _, length, _, flags = HEADER.unpack_from(event.data)
        self.size += length
        self._position += length
        header = HEADER.pack(seconds, kind, SERVER_ID, length, self._position & 0xFFFFFFFF, flags)
        if event.rest:
            data = header + event.data[HEADER.size :]
            return Event(data, _with_new_checksum(data, event.rest))
        data = header + event.data[HEADER.size : length - checksum_bytes]
        return Event(data + crc32(data).to_bytes(4, "little")[:checksum_bytes])

    def rewrite_batch(self, batch: Batch, keeps_text: bool) -> bytes:
        """Rewrite ordinary transactions as the next ones in this log. See `Batch.rewritten`."""
        events = batch.rewritten(SERVER_ID, self._position, keeps_text)
        self.size += len(events)
        self._position += len(events)
        return events

    def _rotate(self) -> Event:
        self._file, self._position = self._file + 1, len(MAGIC)
        body = struct.pack("<Q", self._position) + f"archive.{self._file:06d}".encode()
        data = HEADER.pack(0, ROTATE, SERVER_ID, HEADER.size + len(body) + self._checksum_bytes, 0, _ARTIFICIAL) + body
        return Event(data + crc32(data).to_bytes(4, "little")[: self._checksum_bytes])


def _edited_transactions(script: Script) -> dict[int, list[int]]:
    """Return for each piece the ascending indexes of the transactions that have an edit or change a table's rule."""
    rule_changes = (position for changes in script.rules.values() for position, _ in changes)
    indexes: dict[int, list[int]] = {}
    for position in sorted({*script.edits, *rule_changes}):
        indexes.setdefault(position.piece, []).append(position.transaction)
    return indexes


def _split(events: bytes) -> Iterator[Event]:
    start = 0
    while start < len(events):
        end = start + HEADER.unpack_from(events, start)[3]
        yield Event(events[start:end])
        start = end


def _with_new_checksum(data: bytes, rest: Iterable[bytes]) -> Iterator[bytes]:
    crc, pending = crc32(data), b""
    for chunk in rest:
        crc = crc32(pending, crc)
        yield pending
        pending = chunk
    yield crc.to_bytes(4, "little")[: len(pending)]


def changed_users(sql: str) -> list[str]:
    """Return the user names of the accounts that a statement changes, or an empty list for other statements."""
    change = parse_account_change(parse(sql))
    return [account.user for account in change.accounts] if change else []
