"""The state of a cluster's binlog archive: how current it is, and whether a backup leads to its end."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from steps.binlogs.archive import Extent, archives_of
from steps.binlogs.documents import Fork, Gap
from steps.binlogs.spans import belongs_to, gtids_of
from steps.dumps.catalog import FAIL, Backup, parse_time
from steps.kube.client import Object
from steps.s3.bucket import Bucket

GRACE = timedelta(minutes=2)
"""Added to the allowed lag: enough for the schedule to start another archiver."""
FORK_REPORTED = timedelta(hours=1)
"""A fork may have lost data, and a new backup follows within minutes. The metrics count it for at least this long."""


@dataclass(frozen=True, kw_only=True)
class BinlogStatus:
    """A cluster's current history at one moment.

    Attributes:
        history: its id.
        lag: time since the latest moment that it reaches.
        silence: time since an archiver last wrote to it.
        max_lag: the lag that the archiver is allowed.
        problem: what keeps the archiver from working, in its own words.
        backup: the newest good backup that the archive continues; empty if there is none.
        open_gaps: the gaps after that backup.
        fork: the fork that began it, or that ended it if no new history has begun yet.
    """

    history: str
    lag: timedelta
    silence: timedelta
    max_lag: timedelta
    problem: str = ""
    backup: str = ""
    open_gaps: tuple[Gap, ...] = ()
    fork: Fork | None = None

    @property
    def stale(self) -> bool:
        """Whether it is further behind than a restart of the archiver explains."""
        return self.lag > self.max_lag + GRACE

    @property
    def needs_backup(self) -> bool:
        """Whether no backup leads to its end."""
        return not self.backup or bool(self.open_gaps)

    def has_forked(self, now: datetime) -> bool:
        """Return whether there was a fork recently, or one without a backup after it."""
        return self.fork is not None and (not self.backup or now - self.fork.found < FORK_REPORTED)


def read_binlog_status(
    bucket: Bucket, cluster: Object, backups: Sequence[Backup], now: datetime
) -> BinlogStatus | None:
    """Return the state of a cluster's archive, or None; that of an earlier cluster with its name does not count."""
    metadata = cluster["metadata"]
    created = parse_time(metadata["creationTimestamp"])
    archives = archives_of(bucket, metadata["namespace"], metadata["name"])
    own = [archive for archive in archives if archive.history.is_of_cluster(created)]
    extents = [archive.extent() for archive in [one for one in own if not one.history.ended_by] or own[:1]]
    return binlog_status(max(extents, key=lambda one: one.complete_until), backups, now) if extents else None


def binlog_status(extent: Extent, backups: Sequence[Backup], now: datetime) -> BinlogStatus:
    """Return the state of a history. A backup that it has not reached yet counts: another one would not help."""
    history, status = extent.archive.history, extent.status
    usable = [
        one
        for one in backups
        if one.verdict != FAIL and belongs_to(one, history) and gtids_of(one).contains(extent.first.before)
    ]
    backup = max(usable, key=lambda one: one.begin, default=None) if not history.ended_by else None
    return BinlogStatus(
        history=history.id,
        lag=max(timedelta(0), now - extent.complete_until),
        silence=now - (status.written if status else extent.last.newest),
        max_lag=timedelta(seconds=status.max_lag_seconds if status else 0),
        problem=status.problem if status else "",
        backup=backup.name if backup else "",
        open_gaps=tuple(gap for gap in extent.last.gaps if not (backup and gtids_of(backup).contains(gap.gtids))),
        fork=history.ended_by or history.begun_by,
    )
