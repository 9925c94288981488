"""Selects the binlog history that contains a recovery target, among the histories stored under a cluster name."""

from collections.abc import Sequence
from datetime import datetime, timedelta

from steps.backups.binlogs.archive.documents import iso
from steps.backups.binlogs.archive.layout import Archive, Extent
from steps.backups.binlogs.archive.spans import Span, belongs_to, gtids_of, span_of
from steps.backups.catalog.model import Backup
from steps.clients.mysql.gtid import GtidSet
from steps.core.advice import manual
from steps.core.errors import Refused
from steps.core.submission import submit


class NothingToReplay(Refused):
    """No binlog history continues from any of the backups."""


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
    extents = []
    # Read an older history only if it is needed, so that its missing objects do not affect the newer ones.
    for archive in archives:
        if any(belongs_to(backup, archive.history) for backup in backups):
            extents.append(archive.extent())
            if _archived(extents[-1]).contains(named):
                return extents[-1]
    if extents:
        return extents[0]
    name = f"{backups[0].namespace}/{backups[0].cluster}"
    if fork := next(filter(None, (archive.history.begun_by or archive.history.ended_by for archive in archives)), None):
        problem = (
            f"the history of {name} forked {fork}. No binlog archive covers the period from the chosen backup to "
            f"this target. Run `tiphys binlogs status -n {backups[0].namespace}` to see the recoverable periods"
        )
        raise Refused.because([problem])
    problem = (
        f"no binlog archive can be replayed on a backup of {name}. Point-in-time recovery requires the label "
        'tiphys.dev/binlogs: "on" and a backup created without `include`. Set until=backup to restore only the backup'
    )
    raise NothingToReplay.because([problem])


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
    options = ["To get the current data, create a backup if there is no newer one, and restore with backup=latest"]
    if until := _last_target(extent, archives, backups):
        options.append(f"To get the older history, without anything written since, set until={iso(until)}")
    elif backup := next((backup for backup in backups if belongs_to(backup, history)), None):
        options.append(f"To get the older history as of its backup, set backup={backup.name} and until=backup")
    why = "A restore of the current data needs a backup of the current history."
    # The source may be gone or in another namespace, and a backup may exist that this recovery was not allowed to use.
    command = submit("backup", why, cluster=history.cluster).command(history.namespace)
    backup_run = manual(f"If there is no such backup, create one. Then restore with backup=latest.\n{command}", why)
    raise Refused.because(
        [
            (
                f"{reason}. This recovery would end in the older history {history.id} and would not contain the "
                f"current data. {'. '.join(options)}"
            )
        ],
        advice=[backup_run],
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


def is_known_to_precede(backup: Backup, until: datetime, reached: GtidSet) -> bool:
    """Return whether the archive proves that a dump contains nothing that was committed after `until`.

    A dump records its start time in whole seconds, so that time cannot show this for a target in the same second.
    A transaction that was committed by `until` and is not in the dump does show it.

    Args:
        reached: The transactions that were committed by `until`.
    """
    return not backup.physical and backup.begin <= until and not gtids_of(backup).contains(reached)


def target_span(backup: Backup, extent: Extent) -> Span | None:
    """Return a period in which every time is a valid recovery target for a backup, or None if there is none.

    Use this instead of `span_of` for advice. If the archive ends before the period of a backup begins, `span_of`
    returns a single time that the archive does not cover.
    """
    if (span := span_of(backup, extent)) is None:
        return None
    end = span.gap.after if span.gap else extent.complete_until
    if span.begin <= end:
        return span
    return Span(end, end) if not span.gap and is_known_to_precede(backup, end, extent.last.known) else None


def _last_target(extent: Extent, archives: Sequence[Archive], backups: Sequence[Backup]) -> datetime | None:
    """Return the latest valid recovery target in a binlog history, or None if there is none."""
    history = extent.archive.history
    # `choose_history` selects a newer history from its creation time on, even if this archive extends past that time.
    limits = [
        archive.history.created - timedelta.resolution
        for archive in archives
        if archive.history.created > history.created
    ]
    if history.ended_by:
        limits.append(history.ended_by.after)
    spans = filter(None, (target_span(backup, extent) for backup in backups))
    return max((end for span in spans if (end := min([span.end, *limits])) >= span.begin), default=None)


def _archived(extent: Extent) -> GtidSet:
    return extent.last.known - extent.first.before
