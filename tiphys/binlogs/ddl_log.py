"""Reads DDL statements from the binlog archive on demand, going forwards or backwards from a transaction."""

from collections.abc import Callable, Iterator
from contextlib import closing
from itertools import islice
from typing import NamedTuple

from steps.backups.binlogs.archive.bundles import Fetched
from steps.backups.binlogs.archive.documents import DamagedArchive, Piece
from steps.backups.binlogs.archive.layout import Extent
from steps.backups.binlogs.archive.piece_file import open_file, open_piece
from steps.backups.binlogs.archive.prefetch import fetch_pieces
from steps.backups.binlogs.statements.query_event import Query, is_begin, read_query
from steps.backups.encryption import Keyring
from steps.clients.mysql.binlog.events import CHUNK_BYTES, QUERY, BinlogReader, Transaction
from steps.clients.mysql.binlog.payload import plain_events
from steps.clients.mysql.gtid import Gtid, GtidSet
from steps.core.errors import Refused
from tiphys.binlogs.screening import STATEMENTS

_VERBS = (b"alter", b"create", b"drop", b"rename")
_MAX_PIECES_AHEAD = 256


class Place(NamedTuple):
    """The location of a transaction: the number of its archived binlog file (piece), and its index in that file."""

    piece: int
    position: int
    gtid: Gtid


class Ddl(NamedTuple):
    place: Place
    query: Query


class Stretch(NamedTuple):
    """The DDL statements in one archived binlog file.

    Attributes:
        known: The GTIDs of all transactions up to the end of the file, or None if the file's manifest is damaged.
        problem: A message if statements may be missing because of damage or a gap in the archive, or else "".
    """

    known: GtidSet | None
    statements: list[Ddl]
    problem: str = ""


class DdlLog:
    """Reads DDL statements from archived binlog files on demand, and caches them."""

    def __init__(self, extent: Extent, keyring_for: Callable[[Piece], Keyring | None]) -> None:
        self.extent, self._keyring_for = extent, keyring_for
        self._stretches: dict[int, Stretch] = {}

    def before(self, place: Place) -> Iterator[Stretch]:
        """Yield the DDL before a transaction, newest first.

        The last item has no statements. It represents the time before the start of the archive.
        """
        for stretch in self._read(range(place.piece, self.extent.first.number - 1, -1)):
            yield stretch._replace(statements=[ddl for ddl in reversed(stretch.statements) if ddl.place < place])
        yield Stretch(self.extent.first.before, [], "the archive does not reach back to its CREATE TABLE")

    def after(self, place: Place) -> Iterator[Stretch]:
        """Yield the DDL after a transaction, oldest first."""
        for stretch in self._read(range(place.piece, self.extent.last.number + 1)):
            yield stretch._replace(statements=[ddl for ddl in stretch.statements if ddl.place > place])

    def _read(self, numbers: range) -> Iterator[Stretch]:
        ahead = 1  # Fetch only one archived binlog file at first, because the caller usually stops reading early.
        for index, number in enumerate(numbers):
            if number not in self._stretches:
                block = numbers[index : index + ahead]
                block, ahead = range(min(block), max(block) + 1), min(2 * ahead, _MAX_PIECES_AHEAD)
                with closing(fetch_pieces(self.extent.archive, block, lambda _: True)) as fetched:
                    self._stretches.update(zip(block, map(self._stretch, fetched), strict=True))
            yield self._stretches[number]

    def _stretch(self, item: Fetched | DamagedArchive) -> Stretch:
        if isinstance(item, DamagedArchive):
            return Stretch(None, [], "a damaged part of the archive may contain DDL")
        piece = item.piece
        if not piece.file:
            return Stretch(piece.known, [], "a gap in the archive may contain DDL" if piece.gaps else "")
        try:
            return Stretch(piece.known, list(self._statements(item)) if self._may_have_ddl(item) else [])
        except DamagedArchive:
            return Stretch(piece.known, [], "a damaged part of the archive may contain DDL")
        except Refused:
            return Stretch(piece.known, [], "an unencrypted part of the archive may contain DDL")

    def _may_have_ddl(self, item: Fetched) -> bool:
        """Search an archived binlog file for DDL keywords, which is much faster than parsing its events."""
        with open_file(self.extent.archive.bucket, item.piece, self._keyring_for(item.piece), item.content) as file:
            text = b""
            while chunk := file.read(CHUNK_BYTES):
                text = text[-8:] + chunk.lower()
                if any(verb in text for verb in _VERBS):
                    return True
        return False

    def _statements(self, item: Fetched) -> Iterator[Ddl]:
        piece = item.piece
        with open_piece(self.extent.archive.bucket, piece, self._keyring_for(piece), item.content) as reader:
            for found in reader.scan(STATEMENTS):
                if isinstance(found, Transaction):
                    for query in ddl_in(found, reader):
                        yield Ddl(Place(piece.number, reader.index, found.gtid), query)


def ddl_in(transaction: Transaction, reader: BinlogReader) -> Iterator[Query]:
    """Yield the statements of a transaction that may be DDL."""
    # Check only a transaction's first events, because DDL comes directly after the GTID event or BEGIN.
    # CREATE TABLE ... SELECT is an example of DDL that is logged after a BEGIN event.
    for event in islice(plain_events(transaction.events, reader.checksum_bytes), 3):
        if event.type == QUERY and not is_begin(event, reader.checksum_bytes):
            query = read_query(event, reader.checksum_bytes)
            if not query.sql.startswith(("XA ", "SAVEPOINT", "COMMIT")):
                yield query
