"""Finds the binlog pieces that a bucket has lost. It holds the listings of only one folder at a time."""

from bisect import bisect_left
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import lru_cache, partial

from steps.backups.binlogs.archive.bundles import BUNDLE_PIECES, BUNDLES, Fetched, read_bundle
from steps.backups.binlogs.archive.commit_times import own_time
from steps.backups.binlogs.archive.documents import FOLDER, DamagedArchive, Gap, Piece
from steps.backups.binlogs.archive.incomplete import LenientArchive
from steps.backups.binlogs.archive.layout import Archive, Extent, is_piece_key, piece_number
from steps.backups.binlogs.archive.spans import gtids_of
from steps.backups.catalog.model import Backup
from steps.clients.s3.inventory import StoredObject, list_objects
from steps.clients.s3.parallel import map_ahead

FOLDER_PIECES = 1000


@dataclass(frozen=True)
class LostPieces(Gap):
    """Consecutive lost pieces. `key` is that of the last one's manifest."""

    key: str

    def __str__(self) -> str:
        return f"{self.gtids} (lost from the bucket, up to the piece {self.key})"


def manifest_key(history: str, number: int) -> str:
    """Like `Archive.manifest_key`, for a history of which only the name is left."""
    return f"{FOLDER}/{history}/pieces/{number // FOLDER_PIECES:07d}/{number % FOLDER_PIECES:03d}.json"


def first_needed(extent: Extent, backup: Backup, start: int) -> int:
    """Return the first piece that a backup does not contain, or an earlier one if manifests are lost."""

    def may_be_needed(number: int) -> bool:
        with suppress(DamagedArchive):
            return not gtids_of(backup).contains(extent.archive.piece(number).known)
        return True

    return bisect_left(range(extent.last.number + 1), True, lo=start, key=may_be_needed)


def by_folder(numbers: range) -> Iterator[range]:
    for start in range(numbers.start - numbers.start % FOLDER_PIECES, numbers.stop, FOLDER_PIECES):
        if part := range(max(start, numbers.start), min(start + FOLDER_PIECES, numbers.stop)):
            yield part


class PieceListing:
    """The stored objects of some pieces in one folder. `files_in` is the history that has the files, if it differs."""

    def __init__(self, archive: Archive, numbers: range, files_in: Archive | None = None) -> None:
        self.archive = archive
        self.numbers = numbers
        self.bundle = lru_cache(2)(partial(read_bundle, archive))
        self._manifests = {piece_number(each.key): each for each in self._list(archive, "pieces")}
        self._files: dict[int, list[StoredObject]] = {}
        for each in self._list(files_in or archive, "files"):
            self._files.setdefault(piece_number(each.key), []).append(each)

    def _folder(self, archive: Archive, kind: str) -> str:
        return archive.key_prefix(kind, self.numbers.start).rpartition("/")[0] + "/"

    def _list(self, archive: Archive, kind: str) -> list[StoredObject]:
        return [each for each in list_objects(archive.bucket, self._folder(archive, kind)) if is_piece_key(each.key)]

    def bundle_sizes(self) -> dict[str, int]:
        return self.archive.bucket.keys(self._folder(self.archive, BUNDLES))

    def sizes(self, number: int) -> list[int]:
        """Return the sizes of a piece's manifest and files, or nothing if either is missing."""
        if number not in self._manifests or number not in self._files:
            return []
        return [each.size for each in (self._manifests[number], *self._files[number])]

    def incomplete(self, original: PieceListing | None = None) -> list[int]:
        """Return the pieces with a missing or truncated object. A manifest is read only if the listings leave doubt."""
        rewritten = set(self._rewritten())

        def is_doubtful(number: int) -> bool:
            sizes = self.sizes(number)
            if not sizes or 0 in sizes:
                return True
            expected = original.sizes(number) if original else []
            return sizes != expected if expected else number in rewritten

        doubtful = list(filter(is_doubtful, self.numbers))
        pieces = zip(doubtful, map_ahead(self.manifest, doubtful), strict=True)
        return [number for number, piece in pieces if not (piece and self.has_file(piece))]

    def _rewritten(self) -> Iterator[int]:
        """Only a write can truncate an object. Manifests are first written in order, and each after its file."""
        successor = None
        for number in sorted(self._manifests, reverse=True):
            written = self._manifests[number].modified
            is_in_order = successor is not None and written <= successor
            if not is_in_order or any(each.modified > written for each in self._files.get(number, [])):
                yield number
            successor = min(written, successor or written)

    def manifest(self, number: int) -> Piece | None:
        with suppress(DamagedArchive):
            return self.archive.piece(number) if number in self._manifests else None
        return None

    def has_file(self, piece: Piece) -> bool:
        sizes = {each.key: each.size for each in self._files.get(piece.number, [])}
        return not piece.file or sizes.get(piece.file) == piece.size

    def bundled(self, number: int) -> Fetched | None:
        return self.bundle(number - number % BUNDLE_PIECES).get(number)


def unreadable_pieces(archive: Archive, numbers: range) -> Iterator[int]:
    """Yield the incomplete pieces that a recovery cannot take from a bundle either."""
    for folder in by_folder(numbers):
        listing = PieceListing(archive, folder)
        for number in listing.incomplete():
            spare = listing.bundled(number)
            if not (spare and (spare.content or listing.has_file(spare.piece))):
                yield number


def gaps_of(extent: Extent, lost: Collection[int]) -> Iterator[LostPieces]:
    archive = LenientArchive(extent.archive.bucket, extent.archive.history)
    starts = sorted(number for number in lost if number - 1 not in lost)
    ends = sorted(number for number in lost if number + 1 not in lost)
    for start, end in zip(starts, ends, strict=True):
        following = archive.piece(end + 1) if end < extent.last.number else None
        gtids = following.before if following else extent.last.known
        after = archive.history.created
        with suppress(DamagedArchive):  # The previous piece may have been pruned.
            previous = archive.piece(start - 1)
            gtids -= previous.known
            after = own_time(previous)
        yield LostPieces(gtids, after, own_time(following or extent.last), archive.manifest_key(end))


def with_gaps(extent: Extent, gaps: Sequence[Gap]) -> Extent:
    merged = sorted((*extent.last.gaps, *gaps), key=lambda gap: gap.after)
    return replace(extent, last=replace(extent.last, gaps=tuple(merged)))


def with_losses_after(extent: Extent, backup: Backup) -> Extent:
    """Return a history with a gap wherever the bucket has lost pieces that a backup needs."""
    needed = range(first_needed(extent, backup, extent.first.number), extent.last.number + 1)
    lost = set(unreadable_pieces(extent.archive, needed))
    return with_gaps(extent, list(gaps_of(extent, lost)))
