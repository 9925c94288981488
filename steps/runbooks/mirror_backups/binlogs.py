"""Copies all binlog histories of a cluster."""

import re
from collections.abc import Callable, Collection, Sequence
from contextlib import suppress

from steps.backups.binlogs.archive.documents import FOLDER, DamagedArchive
from steps.backups.binlogs.archive.layout import HISTORY, Archive, Extent, read_archive
from steps.backups.catalog.model import Backup
from steps.clients.s3.retry import ObjectNotFound
from steps.core.errors import StepError, Temporary
from steps.core.polling import now
from steps.runbooks.mirror_backups.buckets import DamagedSource, Sides, rejecting_unreadable
from steps.runbooks.mirror_backups.history import CLOCK_TOLERANCE, HistoryCopy, original_id
from steps.runbooks.mirror_backups.lost_binlogs import open_copy

FULL_PASS_SECONDS = 300.0
"""Longest time for which only the archiver's status is followed."""

_HISTORY_ID = re.compile(r"\d{8}-\d{6}-[\w-]+")


class BinlogCopy:
    """Remembers what has arrived, so that a pass makes the same few requests for an archive of any size.

    Attributes:
        rejected: Why a history is not being copied, by its ID.
    """

    def __init__(self, sides: Sides, before_advance: Callable[[], None]) -> None:
        self._before_advance = before_advance
        self.rejected: dict[str, str] = {}
        self._sides = sides
        self._folder = f"{FOLDER}/{sides.namespace}/{sides.cluster}/"
        self._copies: dict[str, HistoryCopy] = {}
        self._finished: set[str] = set()
        self._followed: HistoryCopy | None = None
        self._listed_at = self._heard_at = now()
        copies = (open_copy(sides, f"{self._folder}{name}/") for name in sides.mirror.folders(self._folder))
        for part in sorted(filter(None, copies), key=lambda part: part.archive.history.created):
            self._copy_of(original_id(part.archive.history)).parts.append(part)

    @property
    def extents(self) -> list[Extent]:
        """The copied histories, oldest first. Other threads may read this during a pass."""
        parts = [part for copy in list(self._copies.values()) for part in copy.parts]
        return sorted(parts, key=lambda part: part.archive.history.created)

    @property
    def copied(self) -> int:
        return sum(copy.copied for copy in self._copies.values())

    def run_pass(self, backups: Sequence[Backup], left_out: Collection[str]) -> None:
        """Copy the new pieces of all histories except `left_out`, the newest history first."""
        self._followed = None
        names = sorted(set(self._sides.source.folders(self._folder)).difference(left_out), reverse=True)
        rejected = {}
        for name in (name for name in names if name not in self._finished):
            try:
                with rejecting_unreadable():
                    self._update(name, backups, [other for other in names if other < name])
            # A time without a zone causes a TypeError when it is compared.
            except (DamagedSource, DamagedArchive, ObjectNotFound, TypeError) as error:
                # A history without history.json is being created or pruned.
                if self._sides.source.keys(f"{self._folder}{name}/{HISTORY}"):
                    rejected[name] = str(error).rstrip(".")
        self.rejected = rejected
        unfinished = set(names) - self._finished
        if len(unfinished) == 1 and not rejected:
            self._followed = self._copies.get(unfinished.pop())
            self._listed_at = now()

    def follow_status(self, backups: Sequence[Backup]) -> bool:
        """Copy what the archiver has reported since the last call. Return False if `run_pass` is needed instead.

        A silent archiver may have stored a piece without a status, or have moved on to a new history.
        """
        copy = self._followed
        if copy is None or copy.original is None or now() - self._listed_at > FULL_PASS_SECONDS:
            return False
        try:
            status = copy.original.archive.status()
            if status is None or status.problem or status.piece < copy.original.last.number:
                return False
            if status == copy.original.status:
                return now() - self._heard_at < status.max_lag_seconds
            self._heard_at = now()
            copy.advance(status, backups)
        except Temporary:
            raise
        except StepError, TypeError:
            return False  # The full pass distinguishes damage from pruning, and reports it.
        return True

    def _copy_of(self, name: str) -> HistoryCopy:
        return self._copies.setdefault(name, HistoryCopy(self._sides.source, self._sides.mirror, self._before_advance))

    def _update(self, name: str, backups: Sequence[Backup], older: Sequence[str]) -> None:
        folder = f"{self._folder}{name}/"
        source = read_archive(self._sides.source, folder)
        if source.prefix != folder or source.history.id != name or not _HISTORY_ID.fullmatch(name):
            raise DamagedSource(f"{folder}{HISTORY} does not describe an original history in that folder")
        copy = self._copy_of(name)
        if not copy.parts:
            self._check_new(source, older)
        copy.update(source, backups)
        has_successor = copy.parts[-1] is not self.extents[-1]
        if has_successor:
            self._finished.add(name)

    def _check_new(self, source: Archive, older: Sequence[str]) -> None:
        """A restore chooses the newest history that began before its target, so a new one could hide a copied one."""
        history = source.history
        if history.created.tzinfo is None:
            raise DamagedSource(f"{history.name} has an impossible time")
        extents = self.extents
        for name in older:
            if not self._copy_of(name).parts:
                with suppress(DamagedArchive, ObjectNotFound):  # The copy of that history reports its damage.
                    extents.append(read_archive(self._sides.source, f"{self._folder}{name}/").extent())
        for extent in extents:
            if extent.archive.history.created <= history.created < extent.newest - CLOCK_TOLERANCE:
                raise DamagedSource(f"{history.name} begins in the middle of {extent.archive.history.name}")
