"""Finds the piece (a numbered segment) at which to truncate a binlog history, and lists the objects to prune.

Objects are listed one page at a time, because a history can contain millions of them.

The search starts at the oldest piece, so it reads few manifests of the pieces that are kept. To save requests, it reads
manifests from bundles if possible. A bundle is one object with copies of many manifests.
"""

from collections.abc import Callable, Iterator
from contextlib import suppress

from steps.backups.binlogs.archive.bundles import BUNDLE_PIECES, BUNDLES, is_bundle_key, read_bundle
from steps.backups.binlogs.archive.documents import DamagedArchive, Piece
from steps.backups.binlogs.archive.layout import Archive, gallop, is_piece_key, piece_number
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.inventory import StoredObject, list_page

_FOLDERS = {"pieces": is_piece_key, "files": is_piece_key, BUNDLES: is_bundle_key}


class PieceSearch:
    """Searches the manifests of archived binlog pieces (numbered segments), starting with the oldest piece.

    Args:
        exact: Look up the newest piece instead of relying on the archiver's status, which may be out of date.

    Attributes:
        start: The position up to which the binlog history has been pruned.
        first: The first readable manifest.
        damage: The reason why manifests before `first` cannot be read, or an empty string.
        last_number: Number of an existing piece that is the newest or close to it.
        complete_until: The time up to which the binlog history is known to be complete.

    Raises:
        DamagedArchive: No manifest is readable, or the newest one was looked up and is unreadable.
    """

    def __init__(self, archive: Archive, *, exact: bool = False) -> None:
        self.archive, self.start = archive, archive.start()
        self._bundles: dict[int, dict[int, Piece]] = {}
        status = None if exact else archive.status()
        if status is None or status.piece < self.start.piece:
            extent = archive.extent()
            self.first, self.damage = extent.first, extent.damage
            self.last_number, self.complete_until = extent.last.number, extent.complete_until
            return
        self.last_number, self.complete_until = status.piece, status.complete_until
        first = self._piece(self.start.piece)
        self.first, self.damage = (first, "") if first else archive.first_readable(self.start.piece, status.piece)

    def find(self, reached: Callable[[Piece], bool]) -> int:
        """Return the number of the first archived binlog piece for which `reached` is true.

        If there is no such piece, return `last_number + 1`.
        """
        return gallop(range(self.first.number, self.last_number + 1), lambda number: reached(self.at_or_before(number)))

    def at_or_before(self, number: int) -> Piece:
        """Return the manifest of binlog piece `number` or, if that is unreadable, the last readable one before it."""
        return next(filter(None, map(self._piece, range(number, self.first.number, -1))), self.first)

    def _piece(self, number: int) -> Piece | None:
        start = number - number % BUNDLE_PIECES
        if start not in self._bundles:
            self._bundles[start] = {key: fetched.piece for key, fetched in read_bundle(self.archive, start).items()}
        pieces = self._bundles[start]
        if number not in pieces:
            with suppress(DamagedArchive):
                pieces[number] = self.archive.piece(number)
        return pieces.get(number)


def objects_of_history(bucket: Bucket, prefix: str) -> Iterator[StoredObject]:
    """Yield all S3 objects of one archived binlog history: piece manifests, binlog files and bundles of pieces."""
    for kind, is_ours in _FOLDERS.items():
        after = folder = f"{prefix}{kind}/"
        while page := list_page(bucket, folder, after):
            yield from (stored for stored in page if is_ours(stored.key))
            after = page[-1].key


def objects_of_pieces(archive: Archive, numbers: range) -> Iterator[StoredObject]:
    """Yield the manifests, files and bundles that can be deleted when the given binlog pieces are pruned.

    A bundle is one object with copies of the manifests and small files of consecutive pieces. It is yielded only if all
    of its pieces are before `numbers.stop`.
    """
    yield from _objects(archive, "pieces", numbers)
    # Start one binlog piece before the range, because an earlier prune may have left that piece's file behind.
    yield from _objects(archive, "files", range(max(numbers.start - 1, 0), numbers.stop))
    # A bundle is an object with copies of several binlog pieces.
    # List bundles from piece 0, because the archiver may have written a bundle while its pieces were being pruned.
    yield from _objects(archive, BUNDLES, range(0, numbers.stop - numbers.stop % BUNDLE_PIECES, BUNDLE_PIECES))


def _objects(archive: Archive, kind: str, numbers: range) -> Iterator[StoredObject]:
    """List the S3 objects that belong to a range of archived binlog pieces, in the archive's subfolder `kind`.

    The page sizes are chosen so that the listing does not run far past the last of those pieces.
    """
    after, end = archive.key_prefix(kind, numbers.start), archive.key_prefix(kind, numbers.stop)
    # Request only one S3 key at first. Its piece number shows how many pieces remain, which sets the next page size.
    limit = min(len(numbers), 1)
    while limit and (page := list_page(archive.bucket, f"{archive.prefix}{kind}/", after, limit)):
        matching = [stored for stored in page if stored.key < end and _FOLDERS[kind](stored.key)]
        yield from matching
        if (after := page[-1].key) >= end:
            return
        if matching:
            limit = len(range(piece_number(matching[-1].key), numbers.stop, numbers.step)) - 1
