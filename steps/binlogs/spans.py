"""Which backups a history continues, and from when to when each can be recovered."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from steps.binlogs.archive import Extent
from steps.binlogs.documents import Gap, History, iso
from steps.dumps.catalog import Backup
from steps.mysql.gtid import GtidSet


@dataclass(frozen=True)
class Span:
    """The moments that one backup and the archive lead to; `gap` is what ends them early."""

    begin: datetime
    end: datetime
    gap: Gap | None = None

    def __str__(self) -> str:
        return f"{iso(self.begin)} to {iso(self.end)}"


def gtids_of(backup: Backup) -> GtidSet:
    """Return the transactions that a backup holds."""
    return GtidSet.parse(backup.gtid_executed)


def belongs_to(backup: Backup, history: History) -> bool:
    """Return whether a backup was taken within a history, and is more than a copy of chosen tables."""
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
    """Return whether the archive still followed the cluster when a backup was taken, up to its end or up to `gap`.

    Otherwise the backup may have been taken after a fork, and no transaction may be replayed on top of it.
    """
    return backup.begin <= (gap.after if gap else extent.complete_until)


def span_of(backup: Backup, extent: Extent) -> Span | None:
    """Return how far the archive leads from a backup; None if it begins after it, or has not reached it."""
    held = gtids_of(backup)
    within = held.contains(extent.first.before) and extent.last.known.contains(held)
    if not (within and belongs_to(backup, extent.archive.history)):
        return None
    if not (is_confirmed(backup, extent) or held.contains(extent.last.known)):
        return None
    gap = next((gap for gap in extent.last.gaps if not held.contains(gap.gtids)), None)
    begin = backup.begin + timedelta(seconds=1)  # a backup notes its moment in whole seconds
    return Span(begin, max(begin, gap.after if gap else extent.complete_until), gap)


def recoverable_spans(backups: Iterable[Backup], extent: Extent) -> list[Span]:
    """Return the moments that any of the backups leads to, the oldest first; spans that overlap are joined."""
    joined: list[Span] = []
    for span in sorted(filter(None, (span_of(backup, extent) for backup in backups)), key=lambda one: one.begin):
        if not joined or span.begin > joined[-1].end:
            joined.append(span)
        elif span.end > joined[-1].end:
            joined[-1] = replace(span, begin=joined[-1].begin)
    return joined
