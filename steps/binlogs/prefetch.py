"""Reads the pieces of an archive in order, while later ones are downloaded in the background."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Generator
from contextlib import closing, suppress
from functools import partial

from steps.binlogs.archive import Archive
from steps.binlogs.documents import DamagedArchive, Piece
from steps.binlogs.events import BinlogReader
from steps.binlogs.piece_file import download, open_piece
from steps.dumps.encryption import Keyring
from steps.mysql.gtid import GtidSet
from steps.s3.parallel import WINDOW, map_ahead

SMALL_BYTES = 256 << 10
"""Files up to this size are downloaded ahead, so at most `WINDOW` times as much is in memory."""


def open_pieces(
    archive: Archive, numbers: range, wanted: GtidSet, keyring: Keyring | None
) -> Generator[tuple[Piece, BinlogReader], None, None]:
    """Yield each piece of `numbers` that holds a transaction of `wanted`, in order, with a reader.

    A reader is valid until the next item, and also yields its piece's unwanted transactions. Close the generator
    (`contextlib.closing`) to stop its threads if you do not exhaust it.

    Raises:
        DamagedArchive: a manifest or file is missing or damaged. The readers raise it too.
    """
    while wanted and (numbers := _from_first_wanted(archive, numbers, wanted)):
        unwanted = 0
        with closing(map_ahead(partial(_fetch, archive, wanted), numbers)) as fetched:
            for piece, content in fetched:
                numbers, unwanted = numbers[1:], unwanted + 1
                if piece.gtids & wanted:
                    unwanted = 0
                    with open_piece(archive.bucket, piece, keyring, content) as reader:
                        yield piece, reader
                if unwanted == WINDOW or piece.known.contains(wanted):
                    wanted -= piece.known
                    break


def _fetch(archive: Archive, wanted: GtidSet, number: int) -> tuple[Piece, bytes | None]:
    piece = archive.piece(number)
    small = piece.size <= SMALL_BYTES
    return piece, download(archive.bucket, piece) if small and piece.gtids & wanted else None


def _from_first_wanted(archive: Archive, numbers: range, wanted: GtidSet) -> range:
    """Return `numbers` without the leading pieces that hold nothing of `wanted`."""

    def reached(number: int) -> bool:
        for readable in range(number, numbers.start - 1, -1):  # a damaged manifest counts as its predecessor
            with suppress(DamagedArchive):
                return bool(archive.piece(readable).known & wanted)
        return False

    if not numbers or reached(numbers.start):
        return numbers
    first = bisect_left(numbers, True, lo=1, key=reached)
    if first == len(numbers) or archive.piece(numbers[first]).before & wanted:
        first -= 1  # that manifest may be damaged, which reading it reports
    return numbers[first:]
