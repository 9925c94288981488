"""The status of a cluster's binlog archive: its lag, and whether it can be fully replayed from a backup."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from steps.backups.binlogs.archive.documents import Fork, Gap
from steps.backups.binlogs.archive.layout import Extent, archives_of
from steps.backups.binlogs.archive.spans import belongs_to, gtids_of
from steps.backups.catalog.model import Backup
from steps.backups.catalog.recent import recent_backups
from steps.backups.catalog.verifications import FAIL
from steps.backups.status.keys import UsableKeys, limited_to_keys
from steps.backups.status.stored_pieces import with_losses_after
from steps.clients.s3.bucket import Bucket
from steps.cluster.model.resource import Cluster

GRACE = timedelta(minutes=2)
"""Margin added to a binlog archive's maximum lag, so that the schedule has time to restart the archiver."""
FORK_REPORTED = timedelta(hours=1)
"""Minimum time for which the metrics report that a cluster has diverged from its binlog archive (a fork).

A fork may mean data loss. Without this minimum, the backup that follows within minutes would clear the metric before
anyone noticed it.
"""


@dataclass(frozen=True, kw_only=True)
class BinlogStatus:
    """The state of a cluster's current binlog history.

    A history is a sequence of archived transactions. A new one starts after each fork, which is a point at which the
    cluster diverged from its archive.

    Attributes:
        lag: Age of the latest point in time that the archive covers.
        silence: Time since an archiver last wrote to the archive.
        max_lag: Maximum lag configured for the archiver.
        problem: Error that the archiver reported, if any.
        backup: Newest usable backup from which the archive can be replayed, or empty if there is none.
        open_gaps: Gaps in the archive after that backup.
        fork: The fork that started this binlog history, or that ended it if no new history has started yet.
        clock_warning: Describes a commit with a future time, unless `backup` contains it.
        transactions: Number of archived transactions that `backup` lacks.
    """

    history: str
    lag: timedelta
    silence: timedelta
    max_lag: timedelta
    problem: str = ""
    backup: str = ""
    open_gaps: tuple[Gap, ...] = ()
    fork: Fork | None = None
    clock_warning: str
    transactions: int

    @property
    def stale(self) -> bool:
        """Whether the binlog archive's lag exceeds `max_lag` plus a margin for restarting the archiver."""
        return self.lag > self.max_lag + GRACE

    @property
    def needs_backup(self) -> bool:
        """Whether a new backup is needed, because the archive cannot be fully replayed onto any existing backup."""
        return not self.backup or bool(self.open_gaps)

    def has_forked(self, now: datetime) -> bool:
        """Return whether the cluster should be reported as having diverged from its binlog archive.

        A divergence is reported until `FORK_REPORTED` has elapsed and a new usable backup exists.
        """
        return self.fork is not None and (not self.backup or now - self.fork.found < FORK_REPORTED)


def read_binlog_status(
    bucket: Bucket,
    cluster: Cluster,
    backups: Sequence[Backup],
    now: datetime,
    *,
    check_pieces: bool,
    keys: UsableKeys | None,
) -> BinlogStatus | None:
    """Return the state of a cluster's binlog archive, or None if it has no archive.

    Archives of earlier clusters with the same name are ignored. With `check_pieces`, the pieces after the newest
    usable backup are listed, and lost ones count as gaps. So do pieces that cannot be used with `keys`.
    """
    extent = _current_extent(bucket, cluster)
    if extent is None:
        return None
    extent, backups = limited_to_keys(extent, backups, keys)
    status = binlog_status(extent, backups, now)
    if not (check_pieces and status.backup):
        return status
    backup = next(each for each in backups if each.name == status.backup)
    return binlog_status(with_losses_after(extent, backup), backups, now)


def read_recent_status(
    bucket: Bucket, cluster: Cluster, all_backups: Callable[[], Sequence[Backup]], now: datetime
) -> BinlogStatus | None:
    """Like `read_binlog_status`, but call `all_backups` only if no recent backup can be rolled forward."""
    extent = _current_extent(bucket, cluster)
    if extent is None:
        return None
    for backup in recent_backups(bucket, cluster.name):
        status = binlog_status(extent, [backup], now)
        if status.backup:
            return status
    return binlog_status(extent, all_backups(), now)


def _current_extent(bucket: Bucket, cluster: Cluster) -> Extent | None:
    archives = archives_of(bucket, cluster.namespace, cluster.name)
    own = [archive for archive in archives if archive.history.is_of_cluster(cluster.created_at)]
    continued = [archive for archive in own if not archive.history.ended_by]
    extents = [archive.extent() for archive in continued or own[:1]]
    return max(extents, key=lambda extent: extent.complete_until, default=None)


def binlog_status(extent: Extent, backups: Sequence[Backup], now: datetime) -> BinlogStatus:
    """Return a binlog archive's status, including its lag and the newest backup onto which the archive can be replayed.

    A backup qualifies even if it is newer than the last archived transaction. In that case the archiver has to catch
    up, and taking another backup would not help.
    """
    history, status = extent.archive.history, extent.status
    usable = [
        candidate
        for candidate in backups
        if candidate.verdict != FAIL
        and not candidate.diverged
        and belongs_to(candidate, history)
        and gtids_of(candidate).contains(extent.first.before)
    ]
    backup = max(usable, key=lambda candidate: candidate.begin, default=None) if not history.ended_by else None
    return BinlogStatus(
        history=history.id,
        lag=max(timedelta(0), now - extent.complete_until),
        silence=now - (status.written if status else extent.newest),
        max_lag=timedelta(seconds=status.max_lag_seconds if status else 0),
        problem=status.problem if status else "",
        backup=backup.name if backup else "",
        open_gaps=tuple(gap for gap in extent.last.gaps if not (backup and gtids_of(backup).contains(gap.gtids))),
        fork=history.ended_by or history.begun_by,
        clock_warning=_clock_warning(extent, backup),
        transactions=len(extent.last.known - gtids_of(backup)) if backup else 0,
    )


def _clock_warning(extent: Extent, backup: Backup | None) -> str:
    if not (extent.clock_warning and backup):
        return extent.clock_warning
    in_backup = gtids_of(backup)
    misdated = extent.find(lambda piece: piece.newest >= extent.last.newest)
    first_lacking = extent.find(lambda piece: not in_backup.contains(piece.known))
    return extent.clock_warning if misdated >= first_lacking else ""
