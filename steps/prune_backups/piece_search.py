"""Finds where to cut a history, in its bundles if it has them, and without looking far beyond that place."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress

from steps.binlogs.archive import Archive, gallop
from steps.binlogs.bundles import BUNDLE_PIECES, read_bundle
from steps.binlogs.documents import DamagedArchive, Piece


class PieceSearch:
    """Searches the manifests of one history from its start.

    Args:
        archive: The history.
        exact: Look for the newest piece, instead of relying on the archiver's status, which may lag behind.

    Attributes:
        start: How far the history is pruned.
        first: The first manifest that can be read.
        damage: Why manifests before `first` cannot be read; empty if there are none.
        last_number: A piece that exists, and is the newest or nearly so.
        complete_until: The time up to which the history is known to be complete.

    Raises:
        DamagedArchive: no manifest can be read, or the newest one was looked for and cannot be read.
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
        """Return the number of the first piece from which on `reached` holds; one beyond the last if it never does."""
        return gallop(range(self.first.number, self.last_number + 1), lambda number: reached(self.at_or_before(number)))

    def at_or_before(self, number: int) -> Piece:
        """Return a manifest, or the last readable one before it."""
        return next(filter(None, map(self._piece, range(number, self.first.number, -1))), self.first)

    def _piece(self, number: int) -> Piece | None:
        start = number - number % BUNDLE_PIECES
        if start not in self._bundles:
            self._bundles[start] = {key: one.piece for key, one in read_bundle(self.archive, start).items()}
        pieces = self._bundles[start]
        if number not in pieces:
            with suppress(DamagedArchive):
                pieces[number] = self.archive.piece(number)
        return pieces.get(number)
