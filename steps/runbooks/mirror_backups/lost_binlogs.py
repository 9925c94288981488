"""Opens and repairs the copy of a binlog history that has lost objects."""

import json
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace

from steps.backups.binlogs.archive.bundles import BUNDLE_PIECES, Fetched, bundle_key, bundle_starts, write_bundle
from steps.backups.binlogs.archive.documents import DamagedArchive, Piece
from steps.backups.binlogs.archive.layout import HISTORY, START, STATUS, Archive, Extent, read_archive
from steps.backups.pruning.binlogs import TOMBSTONE
from steps.backups.status.stored_pieces import PieceListing, by_folder
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.parallel import map_ahead
from steps.clients.s3.retry import ObjectNotFound, ObjectUnreadable
from steps.runbooks.mirror_backups.buckets import DamagedSource, Sides
from steps.runbooks.mirror_backups.history import PIECES_AHEAD, HistoryCopy, original_id


def open_copy(sides: Sides, folder: str) -> Extent | None:
    """Return a copied history up to its last readable manifest, or None if nothing usable is left."""
    for bucket in (sides.mirror, sides.source):
        with suppress(ObjectNotFound, DamagedArchive):
            archive = Archive(sides.mirror, read_archive(bucket, folder).history)
            is_being_pruned = bucket is sides.source and sides.mirror.keys(folder + TOMBSTONE)
            return None if is_being_pruned or archive.prefix != folder else _readable_extent(archive)
    return None


def _readable_extent(archive: Archive) -> Extent | None:
    with suppress(DamagedArchive):
        return archive.extent()
    start = archive.start().piece
    last = next(_newest_first(archive, range(start, archive.last_number(start) + 1)), None)
    return Extent(archive, archive.first_readable(start, last.number)[0], last, None) if last else None


def _newest_first(archive: Archive, numbers: range) -> Iterator[Piece]:
    for folder in reversed(list(by_folder(numbers))):
        yield from filter(None, map(PieceListing(archive, folder).manifest, reversed(folder)))


def restore_documents(extent: Extent, known_start: int | None) -> int:
    """Rewrite the lost documents of a history. Return the first piece that the mirror has not pruned."""
    archive = extent.archive
    if not is_json(archive.bucket, archive.prefix + START):
        archive.save_start(extent.first.number if known_start is None else known_start)
    if extent.status and not is_json(archive.bucket, archive.prefix + STATUS):
        archive.save_status(extent.status)
    if not is_json(archive.bucket, archive.prefix + HISTORY):
        archive.save_history()
    return max(archive.start().piece, known_start or 0)


def accept_lost_end(extent: Extent) -> None:
    """Remove a status that names a lost piece, which would keep a superseded history from being read and pruned."""
    archive = extent.archive
    if extent.status is None and archive.bucket.keys(archive.prefix + STATUS):
        archive.bucket.delete(archive.prefix + STATUS)


def is_json(bucket: Bucket, key: str) -> bool:
    with suppress(ObjectNotFound, ValueError):
        return bool(json.loads(bucket.get(key)))
    return False


class FolderRepair:
    """Compares one folder of pieces with the source."""

    def __init__(self, sides: Sides, extent: Extent, numbers: range) -> None:
        history = replace(extent.archive.history, id=original_id(extent.archive.history))
        self._extent = extent
        self._copies = PieceListing(extent.archive, numbers, Archive(sides.mirror, history))
        self._originals = PieceListing(Archive(sides.source, history), numbers)
        self._writer = HistoryCopy(sides.source, sides.mirror)

    def incomplete(self) -> list[int]:
        numbers = self._copies.incomplete(self._originals)
        start = self._extent.archive.start().piece if numbers else 0  # Another run may have pruned meanwhile.
        return [number for number in numbers if number >= start]

    def copy_again(self, numbers: Sequence[int]) -> set[int]:
        """Return the pieces that could not be copied."""
        results = zip(numbers, map_ahead(self._copy_piece, numbers, PIECES_AHEAD), strict=True)
        return {number for number, is_copied in results if not is_copied}

    def _copy_piece(self, number: int) -> bool:
        with suppress(DamagedSource, ObjectNotFound, ObjectUnreadable):
            if item := self._find(number):
                if not self._copies.has_file(item.piece):
                    self._writer.copy_file(self._originals.archive, number, item)
                self._writer.put_manifest(self._extent.archive, item.piece)
                return True
        return False

    def _find(self, number: int) -> Fetched | None:
        """Prefer the mirror's own manifest, because the source may have changed."""
        for side in (self._copies, self._originals):
            if bundled := side.bundled(number):
                return bundled if self._fits(bundled.piece, number) else None
            if piece := side.manifest(number):
                return Fetched(piece) if self._fits(piece, number) else None
        return None

    def _fits(self, piece: Piece, number: int) -> bool:
        return piece.number == number and self._extent.last.known.contains(piece.known)

    def restore_bundles(self) -> None:
        archive, numbers = self._extent.archive, self._copies.numbers
        sizes = self._copies.bundle_sizes()
        original_sizes = self._originals.bundle_sizes()
        for start in bundle_starts(numbers):
            size = sizes.get(bundle_key(archive, start))
            looks_whole = size and size == original_sizes.get(bundle_key(self._originals.archive, start), size)
            is_due = start + BUNDLE_PIECES <= numbers.stop
            if is_due and not looks_whole and not self._copies.bundle(start):
                write_bundle(archive, start, numbers.start)
