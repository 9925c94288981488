"""Finds the binlog pieces around a time. Backups limit the search, because commit times can be out of order."""

from collections.abc import Generator, Iterable, Sequence
from contextlib import closing
from datetime import UTC, datetime

from steps.backups.binlogs.archive.commit_times import DISORDER, Snapshot, archived_by, is_ahead, own_time
from steps.backups.binlogs.archive.documents import DamagedArchive, Piece
from steps.backups.binlogs.archive.layout import Extent
from steps.backups.binlogs.archive.prefetch import fetch_pieces
from steps.backups.binlogs.archive.spans import gtids_of, is_confirmed, span_of
from steps.backups.binlogs.lineage import snapshot_deadline
from steps.backups.catalog.model import Backup
from steps.core.log import progress


class TimeSearch:
    """Searches one binlog history. Backups of other histories are ignored."""

    def __init__(self, extent: Extent, backups: Iterable[Backup]) -> None:
        self._extent = extent
        self._snapshots = [
            Snapshot(gtids=gtids_of(backup), earliest=backup.data_time, latest=snapshot_deadline(backup))
            for backup in sorted(backups, key=snapshot_deadline)
            if span_of(backup, extent) and is_confirmed(backup, extent)
        ]

    def before(self, time: datetime) -> Snapshot:
        return next((each for each in reversed(self._snapshots) if each.latest <= time), Snapshot())

    def after(self, time: datetime) -> Sequence[Snapshot]:
        """Return the snapshots of the later backups, oldest first, and then that of the whole archive."""
        last = self._extent.last
        whole = Snapshot(gtids=last.known, latest=archived_by(last, self._extent.status, datetime.now(UTC)))
        return [*(each for each in self._snapshots if is_ahead(each.earliest, time)), whole]

    def numbers(self, begin: datetime, end: datetime) -> range:
        """Return the pieces from the end of the last backup before a period to that of the first one after it."""
        older = self.before(begin - DISORDER).gtids
        newer = self.after(end)[0].gtids
        first = self._extent.find(lambda piece: not older.contains(piece.known)) - 1
        last = self._extent.find(lambda piece: piece.known.contains(newer))
        return range(max(first, self._extent.first.number), last + 1)

    def last_candidate(self, until: datetime) -> Piece:
        """Return the piece at which a recovery ends if no commit stops it: the next gap, or the last piece."""
        extent = self._extent
        if not extent.first.file and own_time(extent.first) > until and not self.before(until).gtids:
            return extent.first
        # Up to 0.7.0, a future commit time also became the start of later gaps.
        gaps = [gap for gap in extent.last.gaps if until <= gap.after and not is_ahead(gap.after, gap.found)]
        return extent.archive.piece(extent.find(lambda piece: gaps[0] in piece.gaps)) if gaps else extent.last

    def pieces(self, until: datetime, last: int) -> Generator[Piece]:
        """Yield the readable manifests around a time that have commits, up to the number `last` at most."""
        numbers = self.numbers(until, until)
        with (
            progress("commit times", len(numbers), "pieces") as bar,
            closing(fetch_pieces(self._extent.archive, range(numbers.start, last + 1), lambda _: False)) as fetched,
        ):
            for piece in (item.piece for item in fetched if not isinstance(item, DamagedArchive) and item.piece.file):
                yield piece
                if piece.number in numbers:
                    bar.advance(1)
                elif own_time(piece) > until:
                    return
