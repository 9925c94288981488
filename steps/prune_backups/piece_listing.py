"""Lists the objects of the pieces that pruning deletes, a page at a time: a history may have millions."""

from __future__ import annotations

from collections.abc import Iterator

from steps.binlogs.archive import Archive, is_piece_key, piece_number
from steps.binlogs.bundles import BUNDLE_PIECES, BUNDLES, is_bundle_key
from steps.s3.bucket import Bucket
from steps.s3.inventory import StoredObject, list_page

_FOLDERS = {"pieces": is_piece_key, "files": is_piece_key, BUNDLES: is_bundle_key}


def objects_of_history(bucket: Bucket, prefix: str) -> Iterator[StoredObject]:
    """Yield all manifests, files and bundles in a history's folder."""
    for kind, is_ours in _FOLDERS.items():
        after = folder = f"{prefix}{kind}/"
        while page := list_page(bucket, folder, after):
            yield from (one for one in page if is_ours(one.key))
            after = page[-1].key


def objects_of_pieces(archive: Archive, numbers: range) -> Iterator[StoredObject]:
    """Yield the manifests and files of some pieces, and the bundles that hold no later piece."""
    yield from _objects(archive, "pieces", numbers)
    # From one earlier: the previous listing ended at the first file of its last piece, which may have had an orphan.
    yield from _objects(archive, "files", range(max(numbers.start - 1, 0), numbers.stop))
    # From the beginning: the archiver may have written a bundle while its pieces were being deleted.
    yield from _objects(archive, BUNDLES, range(0, numbers.stop - numbers.stop % BUNDLE_PIECES, BUNDLE_PIECES))


def _objects(archive: Archive, kind: str, numbers: range) -> Iterator[StoredObject]:
    """Ask for no more keys than numbers remain, so that the listing does not run on into the pieces that stay."""
    after, end = archive.key_prefix(kind, numbers.start), archive.key_prefix(kind, numbers.stop)
    limit = min(len(numbers), 1)  # the first key shows how many of them are gone already
    while limit and (page := list_page(archive.bucket, f"{archive.prefix}{kind}/", after, limit)):
        ours = [one for one in page if one.key < end and _FOLDERS[kind](one.key)]
        yield from ours
        if (after := page[-1].key) >= end:
            return
        if ours:
            limit = len(range(piece_number(ours[-1].key), numbers.stop, numbers.step)) - 1
