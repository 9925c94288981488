"""The part of the audit that finds lost copies, and copies them again.

The first round lists everything, and so does one that finds a new loss. The others list the backups, the binlogs after
the newest backup, and a share of the older binlogs.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime

from steps.backups.binlogs.archive.documents import FOLDER, DamagedArchive, Piece
from steps.backups.binlogs.archive.incomplete import LenientArchive
from steps.backups.binlogs.archive.layout import HISTORY, Extent
from steps.backups.binlogs.archive.spans import belongs_to, gtids_of
from steps.backups.catalog.model import Backup
from steps.backups.catalog.verifications import FAIL
from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.manifest import MANIFEST
from steps.backups.mirror.status import MirrorStatus
from steps.backups.pruning.binlogs import TOMBSTONE, PrunedHistory
from steps.backups.status.stored_pieces import (
    FOLDER_PIECES,
    LostPieces,
    by_folder,
    first_needed,
    gaps_of,
    manifest_key,
    with_gaps,
)
from steps.clients.s3.retry import ObjectNotFound, ObjectUnreadable
from steps.core.log import log
from steps.runbooks.mirror_backups.audit import MAX_CHANGES
from steps.runbooks.mirror_backups.backups import copy_again, in_copy_order, lost_files
from steps.runbooks.mirror_backups.buckets import DamagedSource, Sides
from steps.runbooks.mirror_backups.lost_binlogs import FolderRepair, accept_lost_end, is_json, restore_documents

ROUNDS = 96
"""Each folder of pieces is listed at least once in this many rounds."""


class Presence:
    """Knows what the mirror must hold, and what it has lost. Other threads may read the results during a round.

    Attributes:
        damaged: The key of a lost object for each backup that is not repaired, by its name.
        is_repairing: Whether the current round has found a new loss. Only what it has checked counts until it ends.
    """

    def __init__(self, sides: Sides, last: MirrorStatus, extents: Sequence[Extent]) -> None:
        self.damaged = {name: key for name in last.held for key in last.losses if key.startswith(backup_prefix(name))}
        self.is_repairing = False
        self._sides = sides
        self._last = last
        self._round = 0
        self._unchecked: set[str] = set()
        self._whole_listings: dict[str, int] = {}
        self._lost_pieces: dict[str, set[int]] = {}
        self._histories: dict[str, tuple[Piece, list[LostPieces]] | None] = {}
        names = {each.archive.history.name for each in extents}
        self._starts = {name: start for name, start in last.first_pieces.items() if name in names}
        self._lost_ends = list(self._find_lost_ends(extents))

    def _find_lost_ends(self, extents: Sequence[Extent]) -> Iterator[str]:
        """Find histories that are shorter than the last run left them. The normal copy adds what the source has."""
        ends = {each.archive.history.name: each.last.number + 1 for each in extents}
        for name, last in self._last.last_pieces.items():
            following = ends.get(name, self._last.first_pieces[name])
            if following > last or self._is_pruned(name) or self._source_has(name, following):
                continue
            key = manifest_key(name, following)
            yield f"{FOLDER}/{name}/{HISTORY}" if is_json(self._sides.mirror, key) else key

    def _source_has(self, history: str, number: int) -> bool:
        return bool(self._sides.source.keys(manifest_key(history.partition(".")[0], number)))

    def _is_pruned(self, history: str) -> bool:
        original = history.rpartition("/")[2].partition(".")[0]
        is_being_removed = bool(self._sides.mirror.keys(f"{FOLDER}/{history}/{TOMBSTONE}"))
        return is_being_removed or original in self._sides.records.pruned()

    def note_pruning(self, results: Sequence[PrunedHistory]) -> None:
        """A full bucket has no room for its own record of what was pruned."""
        for each in results:
            if each.first_kept > self._starts.get(each.history, 0):
                self._starts[each.history] = each.first_kept

    def _kept(self, extents: Sequence[Extent]) -> list[Extent]:
        return [each for each in extents if self._starts.get(each.archive.history.name, 0) <= each.last.number]

    def seems_emptied(self, extents: Sequence[Extent]) -> bool:
        """Look for two objects that a round always restores."""
        keys = [self._sides.records.key, *(each.archive.prefix + HISTORY for each in self._kept(extents)[-1:])]
        return not all(map(self._sides.mirror.keys, keys))

    def run(self, backups: Sequence[Backup], extents: Callable[[], Sequence[Extent]]) -> None:
        began = datetime.now(UTC)
        listed = {each.name for each in backups}
        self._unchecked = listed | {each.archive.history.name for each in extents()}
        for backup in in_copy_order(sorted(backups, key=lambda each: each.begin, reverse=True)):
            self._check_backup(backup, backups)
            self._unchecked.discard(backup.name)
        lost = list(self._lost_ends)
        for extent in reversed(self._kept(extents())):
            lost += self._check_history(extent, backups)
            self._unchecked.discard(extent.archive.history.name)
        self._conclude(backups, lost, began)
        for superseded in self._kept(extents())[:-1]:
            accept_lost_end(superseded)
        self._lost_ends = []
        self._round += 1
        self.is_repairing = False

    def _begin_repair(self, key: str) -> None:
        self.is_repairing = True
        log("mirror-copy-missing", key=key)

    def _check_backup(self, backup: Backup, backups: Sequence[Backup]) -> None:
        sides, name = self._sides, backup.name
        sizes = sides.mirror.keys(backup_prefix(name))
        listing = hash(frozenset(sizes.items()))
        lost = [] if self._whole_listings.get(name) == listing else lost_files(sides, backup, sizes)
        if not lost:
            self._whole_listings[name] = listing
        elif name not in sides.records.pruned():
            if name not in self.damaged:
                self.damaged[name] = backup_prefix(name) + lost[0]
                self._begin_repair(self.damaged[name])
            with suppress(DamagedSource, ObjectNotFound, ObjectUnreadable):
                copy_again(sides, name, lost, backups)
            lost = lost_files(sides, backup, sides.mirror.keys(backup_prefix(name)))
        if lost:
            self.damaged[name] = backup_prefix(name) + lost[0]
        else:
            self.damaged.pop(name, None)

    def _check_history(self, extent: Extent, backups: Sequence[Backup]) -> list[str]:
        """Return a key for each loss that a backup needs."""
        history = extent.archive.history
        name = history.name
        if self._is_pruned(name):
            self._starts[name] = extent.last.number + 1
            return []
        self._starts[name] = restore_documents(extent, self._starts.get(name))
        backups = [each for each in backups if belongs_to(each, history)]
        lost = self._check_pieces(extent, self._needed_from(extent, backups))
        try:
            first = self._first_piece(extent)
            gaps = list(gaps_of(extent, lost))
        except DamagedArchive:
            self._histories[name] = None
            return [extent.archive.manifest_key(max(lost, default=extent.last.number))]
        gaps = [gap for gap in gaps if not all(gtids_of(each).contains(gap.gtids) for each in backups)]
        self._histories[name] = (first, gaps)
        return [gap.key for gap in gaps[-MAX_CHANGES:]]

    def _first_piece(self, extent: Extent) -> Piece:
        """Open a history as a restore does, which fails if its last manifest is truncated."""
        history = extent.archive.history
        try:
            return LenientArchive(self._sides.mirror, history).extent().first
        except DamagedArchive:
            if self._source_has(history.name, extent.last.number + 1):
                return extent.first  # The normal copy is about to replace the end.
            raise

    def _needed_from(self, extent: Extent, backups: Sequence[Backup]) -> int:
        """Return the piece from which this round lists every folder."""
        if self._round == 0:
            return 0
        newest = max(self.usable(backups), key=lambda each: each.begin, default=None)
        if newest is None:
            return extent.last.number
        return first_needed(extent, newest, self._starts[extent.archive.history.name])

    def _check_pieces(self, extent: Extent, needed_from: int) -> set[int]:
        name = extent.archive.history.name
        numbers = range(self._starts[name], extent.last.number + 1)
        lost = {number for number in self._lost_pieces.get(name, ()) if number in numbers}
        for folder in by_folder(numbers):
            is_oldest = folder.start == numbers.start  # A lifecycle rule begins there, and so does pruning.
            has_turn = folder.start // FOLDER_PIECES % ROUNDS == self._round % ROUNDS
            if self.is_repairing or is_oldest or has_turn or folder.stop >= needed_from:
                repair = FolderRepair(self._sides, extent, folder)
                incomplete = repair.incomplete()
                if not lost.issuperset(incomplete):
                    self._begin_repair(extent.archive.manifest_key(incomplete[0]))
                lost.difference_update(folder)
                lost |= repair.copy_again(incomplete)
                if lost.isdisjoint(folder):
                    repair.restore_bundles()
        self._lost_pieces[name] = lost
        return lost

    def _conclude(self, backups: Sequence[Backup], lost_binlogs: Sequence[str], began: datetime) -> None:
        """A loss is critical until the mirror has a newer backup than it had when the loss was found."""
        sides, earlier = self._sides, self._last.losses
        listed = {each.name for each in backups}
        held = listed.union(self._last.held) - sides.records.pruned()
        unlisted = {backup_prefix(name) + MANIFEST: name for name in sorted(held - listed)}
        found = [key for name, key in self.damaged.items() if name in held & listed]
        found += [key for key in unlisted if not sides.source.keys(key)]  # The normal copy adds the others.
        found += lost_binlogs
        # Pruning or a new copy can move the start of a history past a loss.
        found += [key for key in self._last.lost if key.startswith(FOLDER) and not is_json(sides.mirror, key)]
        losses = {key: earlier.get(key, max(held, default="")) for key in found}
        newest = max((each.name for each in self.usable(backups)), default="")
        critical = [key for key, newest_then in losses.items() if newest <= newest_then]
        held -= {name for key, name in unlisted.items() if key in losses and key not in critical}
        self._last = replace(self._last, checked=began, held=sorted(held), losses=losses, lost=critical)

    def _is_doubtful(self, name: str) -> bool:
        return name in self.damaged or (self.is_repairing and name in self._unchecked)

    def is_whole(self, backup: Backup) -> bool:
        needed = [backup.name, backup.base.name] if backup.base else [backup.name]
        return not any(map(self._is_doubtful, needed))

    def is_damaged(self, backup: Backup) -> bool:
        return backup.name in self.damaged or bool(backup.base and backup.base.name in self.damaged)

    def usable(self, backups: Sequence[Backup]) -> list[Backup]:
        usable = [each for each in backups if each.verdict != FAIL and not each.diverged and self.is_whole(each)]
        return [each for each in usable if not each.include] or usable

    def as_stored(self, extents: Sequence[Extent]) -> Iterator[Extent]:
        """Yield the readable histories, with a gap wherever pieces are lost."""
        for extent in extents:
            name = extent.archive.history.name
            checked = self._histories.get(name, (extent.first, []))
            if checked and not self._is_doubtful(name):
                first, gaps = checked
                yield with_gaps(replace(extent, first=first), gaps)

    def status(self, extents: Sequence[Extent], until: datetime | None) -> MirrorStatus:
        """Return the previous status with the results of the last round."""
        last = self._last
        if self._round == 0:
            # The catalog does not show the losses that an earlier run has found.
            return last if last.losses and not self.is_repairing else replace(last, until=until)
        named = {each.archive.history.name: each for each in extents}
        return replace(
            last,
            until=until,
            first_pieces={name: self._starts.get(name, each.first.number) for name, each in named.items()},
            last_pieces={name: each.last.number for name, each in named.items()},
        )
