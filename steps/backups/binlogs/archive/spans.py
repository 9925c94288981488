"""Determines which backups a binlog history can be replayed on, and the recoverable period of each."""

from collections.abc import Iterable
from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from steps.backups.binlogs.archive.documents import Gap, History, iso
from steps.backups.binlogs.archive.layout import Extent
from steps.backups.catalog.model import Backup
from steps.clients.mysql.gtid import GtidSet


@dataclass(frozen=True)
class Span:
    """The period that can be recovered from one backup and the binlog archive.

    `gap` is set if a gap in the archive ends the period early.
    """

    begin: datetime
    end: datetime
    gap: Gap | None = None

    def __str__(self) -> str:
        return f"{iso(self.begin)} to {iso(self.end)}"


def gtids_of(backup: Backup) -> GtidSet:
    return GtidSet.parse(backup.gtid_executed)


def belongs_to(backup: Backup, history: History) -> bool:
    """Return whether a backup belongs to a binlog history, by its cluster and the time at which it was taken.

    Backups that are limited to selected tables never belong to a history.
    """
    just_reset = history.begun_by is not None and not backup.gtid_executed
    return (
        (backup.namespace, backup.cluster) == (history.namespace, history.cluster)
        and not backup.include
        and backup.begin >= history.created
        and (history.group in backup.gtid_executed or just_reset)
        and (history.ended_by is None or backup.begin <= history.ended_by.after)
        and backup.name not in history.foreign_backups
    )


def is_confirmed(backup: Backup, extent: Extent, gap: Gap | None = None) -> bool:
    """Return whether a backup began before the end of the binlog archive, or before `gap` if one is given.

    Replaying on a later backup is not safe, because the cluster may have diverged from the archive by then.
    """
    return backup.begin <= (gap.after if gap else extent.complete_until)


def span_of(backup: Backup, extent: Extent) -> Span | None:
    """Return the period that can be recovered from a backup.

    Returns None if the archive starts after the backup, or has not yet caught up with it.
    """
    in_backup = gtids_of(backup)
    within = in_backup.contains(extent.first.before) and extent.last.known.contains(in_backup)
    if not (within and belongs_to(backup, extent.archive.history)):
        return None
    if not (is_confirmed(backup, extent) or in_backup.contains(extent.last.known)):
        return None
    gap = next((gap for gap in extent.last.gaps if not in_backup.contains(gap.gtids)), None)
    # A dump is consistent as of its start time, and a physical backup as of its end time.
    # Add one second, because backups record these times in whole seconds.
    begin = (backup.end if backup.physical else backup.begin) + timedelta(seconds=1)
    end = min(gap.after, extent.complete_until) if gap else extent.complete_until
    return Span(begin, max(begin, end), gap)


def recoverable_spans(backups: Iterable[Backup], extent: Extent) -> list[Span]:
    """Return the recoverable periods of all the backups, oldest first, merging those that overlap."""
    merged: list[Span] = []
    for span in sorted(filter(None, (span_of(backup, extent) for backup in backups)), key=lambda span: span.begin):
        if not merged or span.begin > merged[-1].end:
            merged.append(span)
        elif span.end > merged[-1].end:
            merged[-1] = replace(span, begin=merged[-1].begin)
    return merged
