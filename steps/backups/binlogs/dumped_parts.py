"""Supplies the rows of XA transactions that were prepared when a dump began.

A dump has the GTID of a prepared part, but not its rows, so the restored server would reject the later XA COMMIT. The
rows stay locked until that commit. They can therefore be sent in its place, as an XA COMMIT ONE PHASE.
"""

from collections.abc import Iterator
from typing import NamedTuple

from steps.backups.binlogs.archive.documents import Piece
from steps.backups.binlogs.archive.incomplete import small_file
from steps.backups.binlogs.archive.layout import Archive
from steps.backups.binlogs.archive.piece_file import open_piece
from steps.backups.binlogs.two_phase import Pairing, Part, Phase
from steps.backups.encryption import Keyring
from steps.clients.mysql.binlog.events import HEADER, Event, Transaction
from steps.clients.mysql.binlog.scanner import Screen
from steps.clients.mysql.gtid import GtidSet
from steps.core.log import log


class _Prepared(NamedTuple):
    xid: str
    events: list[Event]
    checksum_bytes: int


class DumpedParts:
    """Searches the archive backwards for prepared parts, and only as far as needed.

    Args:
        held: The GTIDs that the server has before the replay.
    """

    def __init__(self, archive: Archive, held: GtidSet, keyring: Keyring | None) -> None:
        self._archive, self._held, self._keyring = archive, held, keyring
        self._unread = self._pieces_backwards()
        self._found: dict[str, _Prepared] = {}
        self._ended_later: set[str] = set()

    def in_one_phase(self, commit: Part, checksum_bytes: int) -> list[Event]:
        """Return the events that replace an XA COMMIT. They are its own if the archive lacks the prepared part."""
        gtid_event, statement = commit.events
        while commit.xid not in self._found and (piece := next(self._unread, None)):
            self._read(piece)
        prepared = self._found.get(commit.xid)
        if prepared is None or prepared.checksum_bytes != checksum_bytes:
            return [gtid_event, statement]
        _, *changes, last = prepared.events
        one_phase = Event(last.data[: HEADER.size] + b"\1" + last.data[HEADER.size + 1 :])
        return [gtid_event, *changes, one_phase]

    def _pieces_backwards(self) -> Iterator[Piece]:
        extent = self._archive.extent()
        newest = min(extent.find(lambda piece: not self._held.contains(piece.known)), extent.last.number)
        log("xa-prepared-parts-sought", before_piece=newest)
        for number in range(newest, extent.first.number - 1, -1):
            piece = self._archive.piece(number)
            if not piece.file:  # The same XID may have been used again in this gap.
                return
            yield piece

    def _read(self, piece: Piece) -> None:
        pairing = Pairing[_Prepared]()
        ended_here: set[str] = set()
        with open_piece(self._archive.bucket, piece, self._keyring, small_file(self._archive, piece)) as reader:
            for item in reader.scan(Screen(wanted=self._held & piece.gtids)):
                if not isinstance(item, Transaction):
                    continue
                part = Part(item.events, reader.checksum_bytes)
                if part.phase == Phase.ORDINARY:
                    continue
                events = [Event(event.data, list(event.rest)) for event in part.events]
                paired = pairing.follow(part, _Prepared(part.xid, events, reader.checksum_bytes))
                if part.is_second and paired is None:
                    ended_here.add(part.xid)
        for prepared in pairing.take_undecided():
            if prepared.xid in self._ended_later:
                self._ended_later.remove(prepared.xid)
            else:
                self._found[prepared.xid] = prepared
        self._ended_later |= ended_here
