"""Presents a member's own binary log as binlog pieces, so that a replay can use transactions that are not archived."""

import sys
from collections.abc import Generator, Iterator
from dataclasses import dataclass
from itertools import islice
from typing import Any, NamedTuple

from steps.backups.binlogs.archive.documents import Piece
from steps.clients.mysql.binlog.events import FORMAT_DESCRIPTION, Event, Transaction
from steps.clients.mysql.binlog.scanner import Batch, Scanner, Screen
from steps.clients.mysql.binlog.stream import follow
from steps.clients.mysql.connection import Credentials
from steps.clients.mysql.gtid import Gtid, GtidSet
from steps.core.timestamps import EPOCH

PIECE_BYTES = 16 << 20
"""Size after which a new piece starts. A replay limits how far it runs ahead of the replica by whole pieces."""


@dataclass(frozen=True)
class MemberPieces:
    """Consecutive parts of one member's binary log. Only their manifests are kept, and the events are streamed."""

    address: str
    credentials: Credentials
    pieces: tuple[Piece, ...]

    @classmethod
    def survey(
        cls, address: str, credentials: Credentials, known: GtidSet, wanted: GtidSet, first_number: int
    ) -> MemberPieces:
        """Read the log without the transactions in `known`, until all of `wanted` has been seen."""
        pieces: list[Piece] = []
        for file, gtids in _cut(address, credentials, known, wanted - known):
            known |= gtids
            number = first_number + len(pieces)
            pieces.append(Piece(number=number, known=known, newest=EPOCH, gtids=gtids, source=f"{address}/{file}"))
        return cls(address, credentials, tuple(pieces))

    def open(self, wanted: GtidSet) -> Generator[tuple[Piece, Scanner]]:
        """Yield the pieces from the first to the last one that has a `wanted` transaction, each with a reader."""
        needed = [at for at, piece in enumerate(self.pieces) if piece.gtids & wanted]
        if not needed:
            return
        pieces = self.pieces[needed[0] : needed[-1] + 1]
        with follow(self.address, self.credentials, pieces[0].before) as stream, stream.long_timeout():
            transactions = stream.reader.transactions()
            for piece in pieces:
                yield piece, _PieceReader(stream.reader, transactions, len(piece.gtids))


def _cut(address: str, credentials: Credentials, known: GtidSet, missing: GtidSet) -> Iterator[tuple[int, GtidSet]]:
    """Yield the transactions of each piece, after a number that identifies their binary log file."""
    if not (remaining := len(missing)):
        return
    gtids: list[Gtid] = []
    file = size = 0
    with follow(address, credentials, known) as stream, stream.long_timeout():
        for item in _with_sizes(stream.reader):
            starts_file = isinstance(item, Event) and item.type == FORMAT_DESCRIPTION
            if isinstance(item, _Sized):
                gtids.append(item.gtid)
                size += item.size
                remaining -= item.gtid in missing
            if gtids and (starts_file or size >= PIECE_BYTES or not remaining):
                yield file, GtidSet.of(gtids)
                gtids, size = [], 0
            if not remaining:
                return
            file += starts_file


class _Sized(NamedTuple):
    gtid: Gtid
    size: int


def _with_sizes(reader: Scanner) -> Iterator[_Sized | Event]:
    """Yield each transaction's GTID and size, and the events between them. In a batch, the size is the average."""
    for item in reader.scan(Screen()):
        if isinstance(item, Batch):
            size = len(item.data) // len(item.numbers)
            yield from (_Sized(Gtid(item.source, number), size) for number in item.numbers)
        elif isinstance(item, Transaction):
            yield _Sized(item.gtid, item.size)
        else:
            yield item


class _PieceReader(Scanner):
    """Yields the next `count` transactions of another reader, whose `transactions` all pieces share."""

    def __init__(self, whole: Scanner, transactions: Iterator[Transaction], count: int) -> None:
        self._whole = whole
        self._transactions = transactions
        self._count = count

    def __getattr__(self, name: str) -> Any:
        return getattr(self._whole, name)

    def transactions(self) -> Iterator[Transaction]:
        return islice(self._transactions, self._count)

    def scan(self, screen: Screen, count: int = sys.maxsize) -> Iterator[Batch | Transaction | Event]:
        return self._whole.scan(screen, min(count, self._count))
