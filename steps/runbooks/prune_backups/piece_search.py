"""Finds the piece (a numbered segment of the binlog archive) at which to truncate a binlog history.

The search starts at the oldest piece, so it reads few manifests of the pieces that are kept. To save requests, it reads
manifests from bundles if possible. A bundle is one object with copies of many manifests.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress

from steps.backups.binlogs.archive.bundles import BUNDLE_PIECES, read_bundle
from steps.backups.binlogs.archive.documents import DamagedArchive, Piece
from steps.backups.binlogs.archive.layout import Archive, gallop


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
