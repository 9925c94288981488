"""Finds the last point that can be restored if objects of the binlog archive are missing."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import closing, suppress

from steps.backups.binlogs.archive.documents import DamagedArchive, Piece, iso
from steps.backups.binlogs.archive.history_choice import choose_history
from steps.backups.binlogs.archive.layout import Archive, Extent
from steps.backups.binlogs.archive.spans import gtids_of
from steps.backups.binlogs.recovery_plan import Commit, RecoveryTarget, commits_of, plan_recovery, stored_pieces
from steps.backups.catalog.listing import Backup
from steps.backups.catalog.missing_files import has_all_files
from steps.backups.encryption import Keyring
from steps.clients.mysql.gtid import GtidSet
from steps.clients.s3.bucket import Bucket
from steps.core.advice import Risk, offer
from steps.core.errors import Refused
from steps.core.submission import submit

_REPLACED = ("backup", "from-cluster", "until")


def last_reachable_advice(
    bucket: Bucket,
    backups: Sequence[Backup],
    archives: Sequence[Archive],
    keyring: Keyring | None,
    parameters: Mapping[str, str],
    namespace: str = "",
) -> str:
    """Offer the run that restores a backup and as much of the archive as possible, and return it as a message.

    Args:
        backups: The candidates, newest first. The first one must have all of its files. It determines the last point,
            because a replay on an older one would stop at the same missing object or earlier.
        parameters: The parameters of the restore that failed.
    """
    backup = backups[0]
    kept = {name: value for name, value in parameters.items() if name not in _REPLACED} | {"backup": backup.name}
    point = f"the backup from {iso(backup.data_time)}"
    # If the archive has nothing that can be replayed on the backup, the backup itself is the last point.
    with suppress(DamagedArchive, Refused):
        extent = choose_history(archives, [backup], None, GtidSet())
        if commit := _last_commit(extent, gtids_of(backup), keyring):
            best = plan_recovery(bucket, backups, RecoveryTarget(until_gtid=commit.gtid), keyring, archives).backup
            if best != backup and has_all_files(bucket, best.name):
                kept["backup"] = best.name
            point, kept["until-gtid"] = iso(commit.time), str(commit.gtid)
    reason = f"The last point that can be reached is {point}. The restored data lacks all later writes."
    offer(run := submit("restore", reason, Risk.DATA_LOSS, **kept))
    return f"{reason} To restore it, run: {run.command(namespace)}"


def _last_commit(extent: Extent, in_backup: GtidSet, keyring: Keyring | None) -> Commit | None:
    """Return the last transaction after a backup that no missing object or gap precedes."""
    numbers = range(extent.find(lambda piece: not in_backup.contains(piece.known)), extent.last.number + 1)
    reached = in_backup
    last: Piece | None = None
    with suppress(DamagedArchive), closing(stored_pieces(extent.archive, numbers, extent.last.known)) as pieces:
        for piece, is_stored in pieces:
            if not (is_stored and reached.contains(piece.before)):
                break
            reached, last = reached | piece.gtids, piece
    return list(commits_of(extent.archive, last, keyring))[-1] if last else None
