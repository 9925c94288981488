"""Selects the binlog history that contains a recovery target, among the histories stored under a cluster name."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime

from steps.binlogs.archive import Archive, Extent
from steps.binlogs.documents import iso
from steps.binlogs.spans import belongs_to, recoverable_spans
from steps.dumps.catalog import Backup
from steps.errors import Refused
from steps.mysql.gtid import GtidSet


def choose_history(
    archives: Sequence[Archive], backups: Sequence[Backup], until: datetime | None, named: GtidSet
) -> Extent:
    """Return the binlog history that contains the recovery target.

    If several histories contain the target, the newest one that has a backup is preferred.

    Args:
        archives: The histories of one cluster name, newest first.
        backups: Candidate backups. There must be at least one.
        named: The transactions that the target refers to.

    Raises:
        Refused: No such history can be replayed on one of the backups.
    """
    if until:
        archives = [archive for archive in archives if archive.history.created <= until][:1] or archives[-1:]
    extents = [
        archive.extent() for archive in archives if any(belongs_to(backup, archive.history) for backup in backups)
    ]
    if extents:
        return next((extent for extent in extents if _archived(extent).contains(named)), extents[0])
    name = f"{backups[0].namespace}/{backups[0].cluster}"
    if fork := next(filter(None, (archive.history.begun_by or archive.history.ended_by for archive in archives)), None):
        problem = (
            f"the history of {name} forked {fork}. No binlog archive covers the period from the chosen backup to "
            "this target. Run `tiphys binlogs status` to see the recoverable periods"
        )
    else:
        problem = (
            f"no binlog archive can be replayed on a backup of {name}. Point-in-time recovery requires the label "
            'tiphys.dev/binlogs: "on" and a backup created without `include`. Omit `until` to restore only the '
            "backup"
        )
    raise Refused.because([problem])


def check_is_current(
    extent: Extent, archives: Sequence[Archive], backups: Sequence[Backup], cluster_created: datetime | None
) -> None:
    """Refuse to recover to the end of a binlog history if the cluster has since moved to another history.

    Args:
        extent: The binlog history that was chosen for the recovery.
        backups: The backups that the recovery may use.
        cluster_created: Creation time of the cluster that currently has this name, if one exists.

    Raises:
        Refused: A fork ended the history, or a newer history or cluster exists.
    """
    history = extent.archive.history
    if history.ended_by:
        reason = f"the history of {history.cluster} forked {history.ended_by}"
    elif archives[0].history.created > history.created:
        reason = f"{history.cluster} began a new history at {iso(archives[0].history.created)}"
    elif cluster_created and cluster_created > history.created:
        reason = f"{history.cluster} was recreated at {iso(cluster_created)}"
    else:
        return
    options = [
        (
            f"To get the current data, create a backup (tiphys submit backup -p cluster={history.cluster}) if there is "
            "no newer one, and restore with backup=latest"
        )
    ]
    if spans := recoverable_spans(backups, extent):
        options.append(f"To get the older history, without anything written since, set until={iso(spans[-1].end)}")
    raise Refused.because(
        [
            (
                f"{reason}. This recovery would end in the older history {history.id} and would not contain the "
                f"current data. {'. '.join(options)}"
            )
        ]
    )


def check_unambiguous(archives: Sequence[Archive], backups: Sequence[Backup], named: GtidSet) -> None:
    """Refuse a recovery target whose GTIDs are ambiguous because the cluster has reused them.

    The user can resolve the ambiguity by specifying a backup.

    Raises:
        Refused: Several histories of one group contain the GTIDs.
    """
    forked = [archive for archive in archives if archive.history.begun_by or archive.history.ended_by] if named else []
    holders = [extent.archive.history for archive in forked if _archived(extent := archive.extent()).contains(named)]
    if len(holders) == len({history.group for history in holders}):
        return
    choices = []
    for history in holders:
        names = [backup.name for backup in backups if belongs_to(backup, history)]
        choices.append(f"{history.id} (backups: {', '.join(names[:3]) or 'none'})")
    raise Refused.because(
        [
            (
                f"the cluster has reused GTIDs, so {named} is in the histories {' and '.join(choices)}. Set `backup` "
                "to a backup of the intended history. `tiphys binlogs list --json` shows each transaction's history"
            )
        ]
    )


def _archived(extent: Extent) -> GtidSet:
    return extent.last.known - extent.first.before
