"""Copies one binlog history. Its manifests arrive in order, each after its file, so the copy is always a valid archive.

The source's status.json, start.json and bundles are not copied, because they could hide or replace pieces that have
already arrived. The mirror writes its own.

If the source has pruned pieces before they were copied, the rest becomes a history of its own, a continuation with the
ID ``ID.FIRST``. Each part then lists only the times that it can reach. The files stay under the original ID, because
their keys are part of the encrypted manifests.
"""

from collections.abc import Callable, Generator, Sequence
from contextlib import closing
from dataclasses import replace
from datetime import UTC, datetime, timedelta

from steps.backups.binlogs.archive import bundles
from steps.backups.binlogs.archive.bundles import BUNDLE_PIECES, BUNDLED_BYTES, Fetched
from steps.backups.binlogs.archive.documents import DamagedArchive, History, Piece, Status, encode
from steps.backups.binlogs.archive.layout import HISTORY, Archive, Extent, is_piece_key, read_archive
from steps.backups.binlogs.archive.prefetch import fetch_pieces
from steps.backups.binlogs.archive.spans import belongs_to, gtids_of
from steps.backups.catalog.model import Backup
from steps.backups.documents import dumps
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.parallel import map_ahead
from steps.clients.s3.retry import ObjectNotFound
from steps.core.log import log
from steps.runbooks.mirror_backups.buckets import Copier, DamagedSource

STREAMS = 2
PIECES_AHEAD = 8
CLOCK_TOLERANCE = timedelta(minutes=15)
"""S3 rejects the requests of a client whose clock differs by more than this."""


def original_id(history: History) -> str:
    return history.id.partition(".")[0]


class HistoryCopy:
    """`parts` is what has arrived of one history: its first part, and any continuations.

    Args:
        before_advance: Called after a new state of the source has been read, and before the copy reaches it.
    """

    def __init__(self, source: Bucket, mirror: Bucket, before_advance: Callable[[], None] = lambda: None) -> None:
        self._before_advance = before_advance
        self.parts: list[Extent] = []
        self.copied = 0
        self._mirror = mirror
        self._copier = Copier(source, mirror, STREAMS)
        self._unbundled: list[Fetched] = []
        self._has_warned = False
        self.original: Extent | None = None
        """The source's history as the last update found it."""

    def update(self, source: Archive, backups: Sequence[Backup]) -> None:
        """Copy the new pieces. `backups` are those of the mirror."""
        while True:
            extent = source.extent()
            known = self.original
            if known is None or (known.last, known.status) != (extent.last, extent.status):
                self._before_advance()
            try:
                self._copy_extent(extent, backups)
                self.original = extent
                return
            except DamagedArchive, ObjectNotFound:
                was_pruned_meanwhile = source.start().piece > extent.first.number
                if not was_pruned_meanwhile:
                    raise

    def advance(self, status: Status, backups: Sequence[Backup]) -> None:
        """Copy up to the piece that a new status of the archiver names. This needs no listing of the source."""
        assert self.original is not None
        self._before_advance()
        extent = replace(self.original, status=status)
        if status.piece > extent.last.number:
            extent = replace(extent, last=extent.archive.piece(status.piece))
            self._copy_extent(extent, backups)
        else:
            self._update_status(extent)
        self.original = extent

    def _copy_extent(self, extent: Extent, backups: Sequence[Backup]) -> None:
        # The archiver excludes a backup in history.json before it writes the pieces that contradict that backup.
        history = read_archive(extent.archive.bucket, extent.archive.prefix).history
        self._update_history(history, backups)
        if self.parts:
            following = self.parts[-1].last.number + 1
        else:  # A copy that has lost its pieces may still record which ones it had pruned.
            following = min(Archive(self._mirror, history).start().piece, extent.last.number)
        first = max(extent.first.number, following)
        source = extent.archive
        with (
            closing(_pieces_from(extent, first)) as fetched,
            closing(
                map_ahead(lambda item: self.copy_file(source, *item), enumerate(fetched, first), PIECES_AHEAD)
            ) as stored,
        ):
            for item in stored:
                self._append(_with_changes(source.history, history), item)
        self._update_status(extent)
        if extent.clock_warning and not self._has_warned:
            log("warning-given", message=f"In {history.name}, {extent.clock_warning}. Check the servers' clocks.")
        self._has_warned = bool(extent.clock_warning)

    def _update_history(self, history: History, backups: Sequence[Backup]) -> None:
        if not self.parts:
            return
        part = self.parts[-1]
        known = part.archive.history
        updated = _with_changes(known, history)
        is_continuation = known.id != original_id(known)
        if not (is_continuation or updated == history) or _takes_away(part, updated, backups):
            raise DamagedSource(f"{HISTORY} of {known.name} has changed, and contradicts its copy")
        if updated != known:
            archive = Archive(self._mirror, updated)
            archive.save_history()
            self.parts[-1] = replace(part, archive=archive)

    def copy_file(self, source: Archive, number: int, item: Fetched | DamagedArchive) -> Fetched:
        if isinstance(item, DamagedArchive):
            raise item
        piece = item.piece
        folder, _, name = piece.file.rpartition("-")
        has_own_file = folder == source.key_prefix("files", number) and "/" not in name and is_piece_key(piece.file)
        if piece.number != number or ((piece.file or piece.gtids) and not has_own_file):
            raise DamagedSource(f"{source.manifest_key(number)} names another piece or a file outside its folder")
        if any(time and time.tzinfo is None for time in (piece.newest, piece.first_commit, piece.last_commit)):
            raise DamagedSource(f"{source.manifest_key(number)} has an impossible time")
        if piece.file:
            self._copier.copy(piece.file, piece.size, piece.sha256, item.content)
        return item if piece.size <= BUNDLED_BYTES else Fetched(piece)

    def _append(self, history: History, item: Fetched) -> None:
        piece = item.piece
        part = self.parts[-1] if self.parts else None
        if part and not _continues(part.last, piece):
            raise DamagedSource(f"piece {piece.number} of {history.name} does not continue the copied ones")
        if part and piece.number == part.last.number + 1:
            self.put_manifest(part.archive, piece)
            self.parts[-1] = replace(part, last=piece)
        else:
            self._begin(_continuation(part, piece.number) if part else history, piece)
        self.copied += 1
        self._bundle(item)

    def _begin(self, history: History, piece: Piece) -> None:
        archive = Archive(self._mirror, history)
        archive.save_start(piece.number, piece.number)
        self.put_manifest(archive, piece)
        archive.save_history()
        self.parts.append(Extent(archive, piece, piece, None))
        self._unbundled.clear()
        log("history-mirrored", history=history.name, first=piece.number)

    def put_manifest(self, archive: Archive, piece: Piece) -> None:
        """Write the same bytes as the archiver, also if the manifest was read from a bundle."""
        serialize = dumps if piece.stored.get("encryption") else encode
        self._copier.put(archive.manifest_key(piece.number), serialize(piece.stored))

    def _bundle(self, item: Fetched) -> None:
        self._unbundled.append(item)
        start = item.piece.number + 1 - BUNDLE_PIECES
        if start % BUNDLE_PIECES:
            return
        part = self.parts[-1]
        pieces, self._unbundled = self._unbundled, []
        if len(pieces) == BUNDLE_PIECES:
            bundles.store_bundle(part.archive, start, pieces)
        else:
            bundles.write_bundle(part.archive, start, part.first.number)

    def _update_status(self, source: Extent) -> None:
        """Extend the copy's period over the time in which the source has committed nothing."""
        part, now = self.parts[-1], datetime.now(UTC)
        if source.last != part.last:
            raise DamagedSource(f"{source.archive.history.name} no longer ends with the last piece that was copied")
        fork = part.archive.history.ended_by
        until = fork.after if fork else max(part.complete_until, min(source.complete_until, now))
        if part.status and (part.status.piece, part.status.complete_until) == (part.last.number, until):
            return
        max_lag = source.status.max_lag_seconds if source.status else 0
        status = Status(written=now, piece=part.last.number, complete_until=until, max_lag_seconds=max_lag)
        part.archive.save_status(status)
        self.parts[-1] = replace(part, status=status)


def _pieces_from(extent: Extent, first: int) -> Generator[Fetched | DamagedArchive]:
    can_be_bundled = (first + 1) % BUNDLE_PIECES == 0
    if first == extent.last.number and not can_be_bundled:
        yield Fetched(extent.last)
    else:
        yield from fetch_pieces(extent.archive, range(first, extent.last.number + 1), lambda _: True)


def _with_changes(known: History, current: History) -> History:
    """Take over the only fields that an archiver ever changes."""
    return replace(known, ended_by=current.ended_by, foreign_backups=current.foreign_backups)


def _takes_away(part: Extent, updated: History, backups: Sequence[Backup]) -> bool:
    """Return whether a change of history.json revokes an earlier one, or keeps copied pieces from being replayed."""
    known, fork = part.archive.history, updated.ended_by
    if fork != known.ended_by and (known.ended_by or (fork and fork.after < part.newest)):
        return True
    continued = {each.name for each in backups if belongs_to(each, known) and part.last.known.contains(gtids_of(each))}
    excluded = set(updated.foreign_backups)
    return bool(continued & excluded) or not excluded.issuperset(known.foreign_backups)


def _continues(last: Piece, piece: Piece) -> bool:
    new_gaps = piece.gaps[len(last.gaps) :]
    if piece.gaps != (*last.gaps, *new_gaps):
        return False
    if piece.number > last.number + 1:
        return piece.known.contains(last.known)
    return piece.known == last.known | (new_gaps[0].gtids if new_gaps else piece.gtids)


def _continuation(part: Extent, first: int) -> History:
    history = part.archive.history
    return replace(
        history,
        id=f"{original_id(history)}.{first}",
        created=max(history.created, part.complete_until) + timedelta.resolution,
        cluster_created=history.cluster_created or history.created,
        parent=history.name,
    )
