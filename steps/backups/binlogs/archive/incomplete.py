"""Reads a binlog history that may lack objects, such as one in a bucket that was copied while the archiver wrote.

This is for restores and searches only. The archiver and pruning use `Archive`, for which a missing newest manifest is
an error, because they would otherwise reuse piece numbers or delete objects that are still needed.
"""

from dataclasses import replace

from steps.backups.binlogs.archive.bundles import BUNDLE_PIECES, BUNDLED_BYTES, Fetched, read_bundle
from steps.backups.binlogs.archive.commit_times import credible_times
from steps.backups.binlogs.archive.documents import DamagedArchive, MissingManifest, Piece, iso
from steps.backups.binlogs.archive.layout import Archive, Extent, archives_of
from steps.backups.binlogs.archive.piece_file import download
from steps.clients.s3.bucket import Bucket


class LenientArchive(Archive):
    """A binlog history that ends at its last stored manifest. It makes extra requests only if an object is missing."""

    def piece(self, number: int) -> Piece:
        """Return a binlog piece's manifest, or the copy in its bundle if the manifest is missing."""
        try:
            return super().piece(number)
        except MissingManifest:
            if bundled := _from_bundle(self, number):
                return bundled.piece
            raise

    def extent(self) -> Extent:
        """Return the range that the stored manifests cover. `Extent.shortfall` is set if the status names later ones.

        Raises:
            DamagedArchive: The history has no manifest, or its last one is damaged.
        """
        try:
            return super().extent()
        except DamagedArchive:
            status, start = self.status(), self.start().piece
            number = self.last_number(start)
            if status is None or status.piece <= number:
                raise
        last = self.piece(number)
        first, damage = self.first_readable(start, number)
        end = max(credible_times(last, status.written), default=status.written)
        shortfall = (
            f"The binlog archive stops at {iso(end)} because {self.manifest_key(number + 1)} is missing. "
            f"The archiver had reached {iso(status.complete_until)}."
        )
        status = replace(status, piece=number, complete_until=min(status.complete_until, end))
        return Extent(self, first, last, status, damage, shortfall)


def lenient_archives_of(bucket: Bucket, namespace: str, cluster: str, damage: list[str] | None = None) -> list[Archive]:
    """Return the same histories as `archives_of`, for a caller that only reads them."""
    return [LenientArchive(item.bucket, item.history) for item in archives_of(bucket, namespace, cluster, damage)]


def small_file(archive: Archive, piece: Piece) -> bytes | None:
    """Return the stored bytes of a piece's file, or None if it is too large to have a copy in a bundle.

    Raises:
        DamagedArchive: The file is missing or damaged, and so is its copy.
    """
    if piece.size > BUNDLED_BYTES:
        return None
    try:
        return download(archive.bucket, piece)
    except DamagedArchive:
        if (bundled := _from_bundle(archive, piece.number)) and bundled.content is not None:
            return bundled.content
        raise


def _from_bundle(archive: Archive, number: int) -> Fetched | None:
    return read_bundle(archive, number - number % BUNDLE_PIECES).get(number)
