"""Reads an archive's binlog pieces in order, prefetching upcoming pieces in the background."""

from bisect import bisect_left
from collections.abc import Callable, Generator, Iterator
from contextlib import closing, suppress

from steps.backups.binlogs.archive.bundles import Fetched, bundle_starts, pieces_of_bundle, read_bundle
from steps.backups.binlogs.archive.documents import DamagedArchive, Piece
from steps.backups.binlogs.archive.layout import Archive
from steps.backups.binlogs.archive.piece_file import download, open_piece
from steps.backups.encryption import Keyring
from steps.clients.mysql.binlog.scanner import Scanner
from steps.clients.mysql.gtid import GtidSet
from steps.clients.s3.parallel import WINDOW, map_ahead

SMALL_BYTES = 256 << 10
"""Files up to this size are prefetched, so memory use is at most `WINDOW` times this size."""
_BUNDLES_AHEAD = 4


def open_pieces(
    archive: Archive, numbers: range, wanted: GtidSet, keyring: Keyring | None
) -> Generator[tuple[Piece, Scanner]]:
    """Yield each binlog piece in `numbers` that contains a transaction of `wanted`, in order, with a reader.

    A reader is valid until the next item, and yields all transactions of its piece, including unwanted ones. If you do
    not exhaust the generator, close it (`contextlib.closing`) to stop its threads.

    Raises:
        DamagedArchive: A manifest or file is missing or damaged. The readers can raise it too.
    """
    remaining = wanted
    while remaining and (numbers := _from_first_wanted(archive, numbers, remaining)):
        unwanted = 0
        with closing(fetch_pieces(archive, numbers, lambda piece: bool(piece.gtids & wanted))) as fetched:
            for item in fetched:
                if isinstance(item, DamagedArchive):
                    raise item
                numbers, unwanted = numbers[1:], unwanted + 1
                if item.piece.gtids & wanted:
                    unwanted = 0
                    with open_piece(archive.bucket, item.piece, keyring, item.content) as reader:
                        yield item.piece, reader
                # After `WINDOW` binlog pieces without a wanted transaction, skip ahead with a new binary search.
                if unwanted == WINDOW or item.piece.known.contains(remaining):
                    remaining -= item.piece.known
                    break


def fetch_pieces(
    archive: Archive, numbers: range, needs_file: Callable[[Piece], bool]
) -> Generator[Fetched | DamagedArchive]:
    """Yield the manifest of each binlog piece in order, or the error if the manifest cannot be read.

    The piece's binlog file is included if it was stored in a bundle. Otherwise it is downloaded only if it is small and
    `needs_file` returns true. An unreadable file is left out, and the caller gets the error when it opens the file.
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
    """Return `numbers` without the leading binlog pieces that contain none of the `wanted` transactions."""

    def reached(number: int) -> bool:
        # If a manifest is damaged, use the nearest readable manifest before it.
        for readable in range(number, numbers.start - 1, -1):
            with suppress(DamagedArchive):
                return bool(archive.piece(readable).known & wanted)
        return False

    if not numbers or reached(numbers.start):
        return numbers
    first = bisect_left(numbers, True, lo=1, key=reached)
    if first == len(numbers) or archive.piece(numbers[first]).before & wanted:
        # The binary search may have passed over a damaged manifest.
        # Include the preceding binlog piece, so that the caller gets the error when it reads that manifest.
        first -= 1
    return numbers[first:]
