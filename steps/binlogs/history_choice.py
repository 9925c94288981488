"""Chooses the history that a recovery target lies in, among those of a cluster's name."""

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
    """Return the history with a time or with the named transactions; of several, the newest that has a backup.

    Args:
        archives: the histories of one cluster's name, the newest first.
        backups: to choose from; at least one.
        until: the target's time, if it has one.
        named: the transactions that the target names.

    Raises:
        Refused: no such history continues one of the backups.
    """
    if until:
        archives = [one for one in archives if one.history.created <= until][:1] or archives[-1:]
    extents = [one.extent() for one in archives if any(belongs_to(backup, one.history) for backup in backups)]
    if extents:
        return next((one for one in extents if _archived(one).contains(named)), extents[0])
    name = f"{backups[0].namespace}/{backups[0].cluster}"
    if fork := next(filter(None, (one.history.begun_by or one.history.ended_by for one in archives)), None):
        problem = (
            f"the history of {name} forked {fork}. No binlog archive leads from the chosen backup to this target. "
            "`tiphys binlogs status` shows the times that can be recovered"
        )
    else:
        problem = (
            f"no binlog archive continues a backup of {name}. That takes the label "
            'tiphys.dev/binlogs: "on" and a backup without include. Restore a backup without until'
        )
    raise Refused.because([problem])


def check_is_current(
    extent: Extent, archives: Sequence[Archive], backups: Sequence[Backup], cluster_created: datetime | None
) -> None:
    """Refuse to recover to the end of a history if the cluster has continued elsewhere.

    Args:
        extent: the chosen history.
        archives: all histories of its cluster's name, the newest first.
        backups: those that the recovery may use.
        cluster_created: when the cluster that has this name now was created, if there is one.

    Raises:
        Refused: a fork has ended the history, or there is a newer history or cluster.
    """
    history = extent.archive.history
    if history.ended_by:
        since = f"the history of {history.cluster} forked {history.ended_by}"
    elif archives[0].history.created > history.created:
        since = f"{history.cluster} began a new history at {iso(archives[0].history.created)}"
    elif cluster_created and cluster_created > history.created:
        since = f"{history.cluster} was created again at {iso(cluster_created)}"
    else:
        return
    ways = [
        f"To get the current data, take a backup (tiphys submit backup -p cluster={history.cluster}) if there is no "
        "newer one, and restore with backup=latest"
    ]
    if spans := recoverable_spans(backups, extent):
        ways.append(f"To get the older history, without anything written since, set until={iso(spans[-1].end)}")
    raise Refused.because(
        [f"{since}. This recovery would end in the older history {history.id}, not in the present. {'. '.join(ways)}"]
    )


def check_unambiguous(archives: Sequence[Archive], backups: Sequence[Backup], named: GtidSet) -> None:
    """Refuse GTIDs that mean different transactions before and after a fork, because only a backup's name can decide.

    Raises:
        Refused: several histories of one group have archived them.
    """
    forked = [one for one in archives if one.history.begun_by or one.history.ended_by] if named else []
    holders = [extent.archive.history for one in forked if _archived(extent := one.extent()).contains(named)]
    if len(holders) == len({history.group for history in holders}):
        return
    choices = []
    for history in holders:
        own = [one.name for one in backups if belongs_to(one, history)]
        choices.append(f"{history.id} (backups: {', '.join(own[:3]) or 'none'})")
    raise Refused.because(
        [
            f"the cluster has reused GTIDs, so {named} is in the histories {' and '.join(choices)}. Set backup to a "
            "backup of the history that you mean; `tiphys binlogs list --json` shows each transaction's history"
        ]
    )


def _archived(extent: Extent) -> GtidSet:
    return extent.last.known - extent.first.before
