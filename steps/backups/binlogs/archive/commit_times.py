"""Decides how far commit times can be trusted, without any I/O.

GTIDs order transactions. Their times are hints, because clocks jump and differ between members. `Piece.newest` is a
running maximum, so it is only an upper bound: one false time stays in it until the real time has caught up.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from datetime import datetime, timedelta
from itertools import chain, pairwise
from typing import NamedTuple

from steps.backups.binlogs.archive.documents import Piece, Status
from steps.clients.mysql.gtid import Gtid, GtidSet
from steps.core.timestamps import EPOCH

DISORDER = timedelta(seconds=5)
"""Tolerated difference between the order of the commit times and the order in a binlog."""


class Commit(NamedTuple):
    gtid: Gtid
    time: datetime


@dataclass(frozen=True, kw_only=True)
class Snapshot:
    """The transactions that had been committed at some time from `earliest` to `latest`, by another clock."""

    gtids: GtidSet = GtidSet()
    earliest: datetime = EPOCH
    latest: datetime = EPOCH

    def disproves(self, commit: Commit) -> bool:
        return is_ahead(commit.time, self.latest) and commit.gtid in self.gtids


@dataclass(frozen=True, kw_only=True)
class Doubt:
    """The first and last of the commits that may be on either side of a recovery target."""

    first: Commit
    last: Commit


def is_ahead(time: datetime, reference: datetime) -> bool:
    return time - reference > DISORDER


def own_time(piece: Piece) -> datetime:
    """Return the latest time of a piece, without the influence of earlier pieces."""
    if piece.file:
        return piece.last_commit or piece.newest
    return min(piece.newest, piece.gaps[-1].after + timedelta.resolution) if piece.gaps else piece.newest


def steps_back(previous: Piece, piece: Piece) -> bool:
    return is_ahead(own_time(previous), piece.first_commit or own_time(piece))


def is_misdated(piece: Piece, now: datetime) -> bool:
    """Return whether `newest` does not show when a piece was committed."""
    return is_ahead(piece.newest, min(own_time(piece), now))


def archived_by(last: Piece, status: Status | None, now: datetime) -> datetime:
    """Return a time at which the last piece had been archived, without relying on a server's clock."""
    return status.written if status and status.piece >= last.number else now


def credible_times(piece: Piece, clock: datetime) -> list[datetime]:
    return [time for time in (piece.first_commit, own_time(piece)) if time and not is_ahead(time, clock)]


def archive_end(last: Piece, status: Status | None, created: datetime, now: datetime) -> datetime:
    """Return the time up to which an archive is complete.

    A future time is dropped rather than capped, because an archiver also writes its status while it is behind.
    """
    times = credible_times(last, archived_by(last, status, now))
    if status is None:
        return max(times, default=created) if is_ahead(last.newest, now) else last.newest
    if is_ahead(status.complete_until, status.written):  # Up to 0.7.0, the archiver copied `newest` into its status.
        return max(times, default=status.written)
    return status.complete_until if status.piece >= last.number else max([status.complete_until, *times])


def decisive_pieces(pieces: Iterable[Piece], until: datetime, before: Snapshot) -> Iterator[Piece]:
    """Yield the pieces whose commits `find_stop` needs: those next to the target or to a jump, and the last one."""

    def is_boundary(left: Piece, right: Piece) -> bool:
        times = (left.first_commit, left.last_commit, right.first_commit, right.last_commit)
        are_late = {time > until for time in times if time}
        may_be_disproved = any(are_late) and bool(left.gtids & before.gtids)
        return len(are_late) > 1 or may_be_disproved or steps_back(left, right)

    follows_boundary = None
    for piece, following in pairwise(chain(pieces, [None])):
        assert piece
        begins_late = follows_boundary is None and own_time(piece) > until
        precedes_boundary = following is None or is_boundary(piece, following)
        if begins_late or follows_boundary or precedes_boundary:
            yield piece
        follows_boundary = precedes_boundary


def find_stop(
    commits: Iterable[Commit], until: datetime, before: Snapshot, after: Iterable[Snapshot]
) -> Commit | Doubt | None:
    """Return the first commit after `until`, None if there is none, or a `Doubt` if the times are ambiguous.

    Args:
        commits: In the order of the binlog.
        before: The last snapshot before `until`. A false time among its commits does not stop the recovery.
        after: Later snapshots, which can show that the time of the first commit after `until` is false.
    """
    remaining = iter(commits)
    newest = before.earliest
    stop = last = backdated = None
    for commit in remaining:
        if commit.time > until and not before.disproves(commit):
            stop = commit
            break
        last = commit
        if commit.gtid not in before.gtids:
            backdated = (backdated or commit) if is_ahead(newest, commit.time) else None
            newest = max(newest, commit.time)
    if backdated and last:
        return Doubt(first=backdated, last=last)
    if stop is None:
        return None
    is_still_ahead = last is not None and last.time > until and not is_ahead(last.time, stop.time)
    is_doubtful = is_still_ahead or any(snapshot.disproves(stop) for snapshot in after)
    last = stop
    for commit in remaining:
        is_doubtful |= is_ahead(stop.time, commit.time)
        if commit.time <= until:
            last = commit
    return Doubt(first=stop, last=last) if is_doubtful else stop
