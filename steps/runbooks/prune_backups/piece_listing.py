"""Lists the objects to prune one page at a time, because a binlog history can contain millions of objects."""

from __future__ import annotations

from collections.abc import Iterator

from steps.backups.binlogs.archive.bundles import BUNDLE_PIECES, BUNDLES, is_bundle_key
from steps.backups.binlogs.archive.layout import Archive, is_piece_key, piece_number
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.inventory import StoredObject, list_page

_FOLDERS = {"pieces": is_piece_key, "files": is_piece_key, BUNDLES: is_bundle_key}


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
