"""Decides whether a replay of the binlog archive makes up for a newer backup that is damaged."""

from collections.abc import Sequence

from steps.backups.binlogs.archive.documents import iso
from steps.backups.binlogs.archive.layout import Extent
from steps.backups.binlogs.archive.spans import belongs_to, gtids_of, span_of
from steps.backups.binlogs.recovery_plan import holds_more
from steps.backups.catalog.damage import DamagedBackup
from steps.backups.catalog.model import Backup


def beyond_replay(damaged: Sequence[DamagedBackup], chosen: Backup, extent: Extent) -> list[DamagedBackup]:
    """Return the damaged backups that may have more than `chosen` has after a replay to the end of the archive."""
    return [each for each in damaged if not _is_replayed(each, chosen, extent)]


def _is_replayed(damaged: DamagedBackup, chosen: Backup, extent: Extent) -> bool:
    span = span_of(chosen, extent)
    if span is None or span.gap:
        return False
    if damaged.entry is None:
        return extent.complete_until > damaged.begin
    if holds_more(damaged.entry, chosen):  # A replay does not bring back the tables that its backup excludes.
        return False
    return belongs_to(damaged.entry, extent.archive.history) and extent.last.known.contains(gtids_of(damaged.entry))


def older_replay_reason(chosen: Backup, extent: Extent) -> str:
    """Return the reason of the advice that names the older backup, and replays the archive on it."""
    return (
        f"This uses {chosen.name} and the binlog archive. The data lacks everything written after "
        f"{iso(extent.complete_until)}, and any tables that this backup excludes."
    )
