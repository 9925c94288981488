"""Reads the pieces of an archive in order, while later ones are downloaded in the background."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Generator, Iterator
from contextlib import closing, suppress

from steps.binlogs.archive import Archive
from steps.binlogs.bundles import Fetched, bundle_starts, pieces_of_bundle, read_bundle
from steps.binlogs.documents import DamagedArchive, Piece
from steps.binlogs.events import BinlogReader
from steps.binlogs.piece_file import download, open_piece
from steps.dumps.encryption import Keyring
from steps.mysql.gtid import GtidSet
from steps.s3.parallel import WINDOW, map_ahead

SMALL_BYTES = 256 << 10
"""Files up to this size are downloaded ahead, so at most `WINDOW` times as much is in memory."""
_BUNDLES_AHEAD = 4


def open_pieces(
    archive: Archive, numbers: range, wanted: GtidSet, keyring: Keyring | None
) -> Generator[tuple[Piece, BinlogReader], None, None]:
    """Yield each piece of `numbers` that holds a transaction of `wanted`, in order, with a reader.

    A reader is valid until the next item, and also yields its piece's unwanted transactions. Close the generator
    (`contextlib.closing`) to stop its threads if you do not exhaust it.

    Raises:
        DamagedArchive: a manifest or file is missing or damaged. The readers raise it too.
    """
    remaining = wanted
    while remaining and (numbers := _from_first_wanted(archive, numbers, remaining)):
        unwanted = 0
        with closing(fetch_pieces(archive, numbers, lambda piece: bool(piece.gtids & wanted))) as fetched:
            for one in fetched:
                if isinstance(one, DamagedArchive):
                    raise one
                numbers, unwanted = numbers[1:], unwanted + 1
                if one.piece.gtids & wanted:
                    unwanted = 0
                    with open_piece(archive.bucket, one.piece, keyring, one.content) as reader:
                        yield one.piece, reader
                # After a long run of unwanted pieces, a new bisection is faster than reading on.
                if unwanted == WINDOW or one.piece.known.contains(remaining):
                    remaining -= one.piece.known
                    break


def fetch_pieces(
    archive: Archive, numbers: range, needs_file: Callable[[Piece], bool]
) -> Generator[Fetched | DamagedArchive, None, None]:
    """Yield the manifest of each piece in order, or the reason why it cannot be read.

    The file comes with it if a bundle holds it, or if it is small and `needs_file` is true of its manifest. A file that
    cannot be read does not come, so that opening it reports the error.
    """

    def complete(item: tuple[int, Fetched | None]) -> Fetched | DamagedArchive:
        try:
            piece, content = item[1] or Fetched(archive.piece(item[0]))
        except DamagedArchive as error:
            return error
        if content is None and 0 < piece.size <= SMALL_BYTES and needs_file(piece):
            with suppress(DamagedArchive):
                content = download(archive.bucket, piece)
        return Fetched(piece, content)

    def bundled() -> Iterator[tuple[int, Fetched | None]]:
        for start, bundle in zip(starts, bundles, strict=True):
            yield from ((number, bundle.get(number)) for number in pieces_of_bundle(start) if number in numbers)

    starts = bundle_starts(numbers)
    with closing(map_ahead(lambda start: read_bundle(archive, start), starts, _BUNDLES_AHEAD)) as bundles:
        yield from map_ahead(complete, bundled())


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
