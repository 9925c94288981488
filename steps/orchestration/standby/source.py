"""The binlog history that a standby follows, and the point up to which it can be applied."""

import os
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from functools import lru_cache

from steps.backups.binlogs.archive.commit_times import is_misdated, own_time
from steps.backups.binlogs.archive.documents import FOLDER, DamagedArchive, MissingManifest, Piece, iso
from steps.backups.binlogs.archive.layout import archives_of, gallop, read_archive
from steps.backups.encryption import Keyring
from steps.backups.mirror.location import Location
from steps.clients.mysql.gtid import GtidSet, uuids_of
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.inventory import list_objects
from steps.clients.s3.retry import ObjectNotFound
from steps.cluster.model.standby_role import Role
from steps.cluster.state.follower import Successor
from steps.core.polling import now
from steps.orchestration.standby.records import promoted_cluster, standing_demotion

REFRESH_SECONDS = 10
SILENCE = timedelta(seconds=30)
"""The age of an archive's end from which a newer history is looked for."""


@dataclass(frozen=True)
class Goal:
    """The transactions to apply, and the number of the last piece that has any. `obstacle` is why none can follow."""

    number: int
    gtids: GtidSet
    obstacle: str = ""


class Source:
    """Remembers the standby's place in the archive, so that the requests do not grow with the archive's age."""

    def __init__(self, bucket: Bucket, history: str) -> None:
        self.bucket = bucket
        self.keyring = Keyring.read(os.environ)
        self.piece = lru_cache(maxsize=64)(lambda number: self.extent.archive.piece(number))
        self._stored_at = lru_cache(maxsize=64)(self._read_stored_at)
        self._prefix = f"{FOLDER}/{history}/"
        self._first_missing = 0
        self._first_withheld = 0
        self.refresh()

    def refresh(self) -> None:
        try:
            self.extent = read_archive(self.bucket, self._prefix).extent()
        except ObjectNotFound:
            raise DamagedArchive(f"The source's archive {self.bucket.url(self._prefix)} does not exist.") from None
        self._refreshed_at = now()
        self._newer_history = self._find_newer_history()

    def look_for_pieces(self) -> None:
        """Like `refresh`, but usually with one request."""
        if now() - self._refreshed_at > REFRESH_SECONDS:
            self.refresh()
        with suppress(MissingManifest):
            while True:
                self.extent = replace(self.extent, last=self.piece(self.extent.last.number + 1))

    def _find_newer_history(self) -> str:
        history, end = self.extent.archive.history, self.extent.complete_until
        if datetime.now(UTC) - end < SILENCE:
            return ""
        others = archives_of(self.bucket, history.namespace, history.cluster)
        return next((each.history.id for each in others if each.history.created > end), "")

    def other_successor(self, standby_id: str) -> Successor | None:
        """Return the standby that has the right to take the source's writes, if that is not `standby_id`."""
        history = self.extent.archive.history
        demotion = standing_demotion(self.bucket, history)
        if demotion is None or demotion.standby_id == standby_id:
            return None
        final = GtidSet.parse(demotion.gtids)
        later = self.extent.last.known - final
        return Successor(
            standby_id=demotion.standby_id,
            since=demotion.time,
            cluster=promoted_cluster(self.bucket, demotion.standby_id),
            is_followed=bool(uuids_of(later) - {history.group}),
        )

    def first_missing(self, position: GtidSet) -> int:
        """Return the number of the first piece with a transaction outside `position`, or else the next number."""
        numbers = range(max(self._first_missing, self.extent.first.number), self.extent.last.number + 1)
        self._first_missing = gallop(numbers, lambda number: not position.contains(self.piece(number).known))
        return self._first_missing

    def complete_until(self, position: GtidSet) -> datetime | None:
        """Return the time before which `position` has all commits of the source, unless those pieces were pruned."""
        if not position.contains(self.extent.first.before):
            return None
        if position.contains(self.extent.last.known):
            return self.extent.complete_until
        piece: Piece = self.piece(self.first_missing(position))
        return min(piece.first_commit or own_time(piece), self._committed_by(piece))

    def _committed_by(self, piece: Piece) -> datetime:
        """Use the bucket's clock after a jump of the source's, which would stall the standby or cancel its delay."""
        stored_at = self._stored_at(piece.number) if is_misdated(piece, datetime.now(UTC)) else None
        return stored_at or piece.newest

    def _read_stored_at(self, number: int) -> datetime | None:
        archive = self.extent.archive
        return next((each.modified for each in list_objects(archive.bucket, archive.manifest_key(number))), None)

    def out_of_order(self, base: GtidSet) -> GtidSet:
        """Return the transactions of `base` that were archived well after one that it lacks."""
        last = self.extent.last
        first_lacking = self.extent.find(lambda piece: not base.contains(piece.known))
        with suppress(DamagedArchive):  # The standby no longer needs that piece.
            # Members can log concurrent commits in different orders, so the next piece does not count either.
            return base & (last.known - self.piece(min(first_lacking + 1, last.number)).known)
        return GtidSet()

    def goal(self, position: GtidSet, delay_seconds: int = 0) -> Goal:
        """Return the furthest point that a standby may reach now. The delay must not grow between calls."""
        goal = self._goal_in_history(position, delay_seconds)
        fork = self.extent.archive.history.ended_by
        return replace(goal, obstacle=f"the source's history forked {fork}") if fork else goal

    def _goal_in_history(self, position: GtidSet, delay_seconds: int) -> Goal:
        first, last = self.extent.first, self.extent.last
        if not position.contains(first.before):
            return Goal(first.number, GtidSet(), f"the binlogs before {iso(self.extent.begin)} were pruned")
        gap = next((each for each in last.gaps if not position.contains(each.gtids)), None)
        due = datetime.now(UTC) - timedelta(seconds=delay_seconds)

        def is_withheld(piece: Piece) -> bool:
            return gap in piece.gaps or (delay_seconds > 0 and self._committed_by(piece) > due)

        if not is_withheld(last):
            ending = self._newer_history and f"the source has the new history {self._newer_history}"
            return Goal(last.number, last.known, ending)
        numbers = range(max(self._first_withheld, first.number), last.number)
        self._first_withheld = gallop(numbers, lambda number: is_withheld(self.piece(number)))
        piece = self.piece(self._first_withheld)
        if gap and gap in piece.gaps:
            return Goal(piece.number - 1, piece.known - gap.gtids, f"the source's archive lacks {gap}")
        return Goal(piece.number - 1, piece.before)


@contextmanager
def open_source(namespace: str, role: Role) -> Iterator[Source]:
    location = Location(namespace, role.location.get("from-bucket"), role.location.get("from-namespace"))
    with closing(location.open(16)) as bucket:
        yield Source(bucket, role.history)
