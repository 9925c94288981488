"""Keeps apart the binlog histories of installations that use the same namespace and cluster name."""

from collections.abc import Sequence
from datetime import datetime

from steps.backups.binlogs.archive.layout import Archive, archives_of
from steps.backups.binlogs.archive.spans import belongs_to
from steps.backups.catalog.model import Backup, Catalog
from steps.clients.s3.bucket import Bucket


def history_name_of(backup: Backup, archives: Sequence[Archive]) -> str:
    """Return the name of the history in which a backup was taken, or an empty string. `archives` is newest first.

    The newest match counts, because a cluster that was restored from a physical backup also has its source's GTIDs.
    """
    return next((archive.history.name for archive in archives if belongs_to(backup, archive.history)), "")


def recovery_sources(
    bucket: Bucket, catalog: Catalog, backups: list[Backup], latest: bool, recreated: datetime | None
) -> tuple[list[Backup], set[str]]:
    """Return the backups that a recovery may start from, and the names of the histories that it must ignore.

    Args:
        backups: The named backup, or the result of `Catalog.latest`.
        latest: Whether to add the backups that share a history with `backups`, such as those from before a prefix was
            set.
        recreated: Creation time of the cluster, if it is also the destination. If all our backups are newer, a
            reinstalled Tiphys is recovering the cluster from the earlier backups under its prefix.
    """
    every = catalog.of(backups[0].cluster, backups[0].namespace)
    if backups[0].foreign or not (others := [backup for backup in every if backup.foreign]):
        return backups, set()
    if latest and recreated and all(backup.begin >= recreated for backup in backups):
        earlier = [backup for backup in others if backup.begin < recreated]
        if lost := [backup for backup in earlier if not backup.unprefixed and not backup.include]:
            return lost, set()
    archives = archives_of(bucket, backups[0].namespace, backups[0].cluster)
    names = {backup.name: history_name_of(backup, archives) for backup in every}
    ours = {names[backup.name] for backup in every if not backup.foreign} - {""}
    if latest:
        backups = [backup for backup in every if backup in backups or (backup.foreign and names[backup.name] in ours)]
    return backups, set(names.values()) - ours
