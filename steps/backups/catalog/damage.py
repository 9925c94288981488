"""Keeps `backup=latest` from going back in time because a newer backup is damaged."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime

from steps.backups.catalog.listing import read_catalog, read_head
from steps.backups.catalog.missing_files import lacking_files
from steps.backups.catalog.model import Backup, Catalog
from steps.backups.catalog.origin import cluster_of, time_of
from steps.backups.documents import InvalidDump
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.retry import InvalidRange, ObjectNotFound, ObjectUnreadable
from steps.core.advice import Advice, manual
from steps.core.errors import Refused
from steps.core.timestamps import format_time


@dataclass(frozen=True)
class DamagedBackup:
    """A finished backup that cannot be restored.

    Attributes:
        begin: Time of the snapshot, or else the time in the name.
        problem: A predicate, such as "lacks its base".
        entry: The catalog's entry, or None if the manifest cannot be read.
    """

    name: str
    begin: datetime
    problem: str
    entry: Backup | None = None


def newer_damaged(bucket: Bucket, chosen: Backup, *, physical: bool) -> list[DamagedBackup]:
    """Return the backups that `latest` could have stood for instead of `chosen` if they were intact, newest first.

    Args:
        physical: Whether the caller can use a physical backup.
    """
    catalog = read_catalog(bucket, chosen.cluster, leftovers=False)
    damaged = list(_unreadable(bucket, catalog, chosen))
    for backup in catalog.eligible(chosen.cluster, chosen.namespace, physical=physical):
        has_enough_tables = bool(chosen.include) or not backup.include
        if backup.begin > chosen.begin and has_enough_tables and (problem := _problem(bucket, backup)):
            damaged.append(DamagedBackup(backup.name, backup.begin, problem, backup))
    return sorted(damaged, key=lambda each: each.begin, reverse=True)


def _problem(bucket: Bucket, backup: Backup) -> str:
    if backup.base and backup.base_problem:
        return f"needs the base {backup.base.name}, which {backup.base_problem}"
    lacking = lacking_files(bucket, backup.name)
    return f"lacks {lacking}" if lacking else ""


def _unreadable(bucket: Bucket, catalog: Catalog, chosen: Backup) -> Iterator[DamagedBackup]:
    for name, error in catalog.unreadable.items():
        begin = time_of(name) if cluster_of(name) == chosen.cluster else None
        if begin and begin >= chosen.begin and _may_be_of(bucket, name, chosen.namespace):
            yield DamagedBackup(name, begin, f"cannot be read ({error.rstrip('.')})")


def _may_be_of(bucket: Bucket, name: str, namespace: str) -> bool:
    """Return False if a manifest, such as one in a newer format, names another namespace, or no longer exists."""
    try:
        stored = read_head(bucket, name).get("namespace")
    except ObjectNotFound:
        return False
    except InvalidDump, InvalidRange, ObjectUnreadable:
        return True
    return stored == namespace or not isinstance(stored, str)


def older_backup_reason(chosen: Backup) -> str:
    """Return the reason of the advice that names the older backup."""
    return f"This uses {chosen.name}, which lacks everything written after {format_time(chosen.data_time)}."


def damage_refusal(chosen: Backup, damaged: Sequence[DamagedBackup], *choices: Advice) -> Refused:
    """Return the refusal of `latest`. `choices` are the runs that do without the damaged backups, least loss first."""
    newest = damaged[0]
    seen = f"{newest.name} {newest.problem}"
    action = (
        "Finish copying the bucket, put the files back from a mirror, or upgrade Tiphys if the format is newer. Then "
        "repeat the run."
    )
    reason = f"backup=latest would go back to {chosen.name}, because the newer {seen}"
    cure = f"Repair that backup, or set backup={chosen.name} to accept the older data"
    return Refused.because([f"{reason}. {cure}"], advice=[manual(action, f"{seen}."), *choices])
