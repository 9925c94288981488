"""Decides whether a restore makes a successor or a copy, and completes its options accordingly."""

from contextlib import suppress
from dataclasses import dataclass, replace

from steps.backups.binlogs.archive.documents import DamagedArchive, iso
from steps.backups.binlogs.archive.history_choice import choose_history
from steps.backups.binlogs.archive.incomplete import lenient_archives_of
from steps.backups.binlogs.archive.layout import Extent
from steps.backups.binlogs.archive.spans import belongs_to, gtids_of
from steps.backups.catalog.foreign_dumps import is_foreign
from steps.backups.catalog.listing import parse_backup, read_catalog, read_head
from steps.backups.catalog.missing_files import lacking_files
from steps.backups.catalog.model import Backup
from steps.backups.like import BACKUP, stored_spec
from steps.backups.recovery.partial_backups import without_one_offs
from steps.backups.restore_role import AUTO, RestoreRole, given_role
from steps.backups.restoring.stored_request import ANNOTATION, decode
from steps.clients.mysql.gtid import GtidSet
from steps.clients.s3.bucket import Bucket
from steps.cluster.model.client import Kube
from steps.cluster.model.resource import Cluster
from steps.core.errors import Refused, StepError, Temporary
from steps.core.text import counted
from steps.runbooks.restore.options import BackupSelection

SUCCEEDS_ANNOTATION = "tiphys.dev/succeeds"
"""InnoDBCluster annotation with the name of the lost cluster that this one replaces."""


@dataclass(frozen=True, kw_only=True)
class Lineage:
    """The role of a restore's destination, and the defaults that follow from it.

    Attributes:
        until: The value for an omitted `until`.
        like: The value for an omitted `like`.
        is_presumed_copy: Whether `role=auto` has chosen a copy, which omits the archive that a successor would replay.
    """

    role: RestoreRole
    until: str | None = None
    like: str | None = None
    is_presumed_copy: bool = False

    def complete[Options: BackupSelection](self, options: Options) -> Options:
        """Return the options with the defaults of this role."""
        until = options.until or self.until
        return replace(options, role=self.role.as_parameter, until=until, like=options.like or self.like)


def find_lineage(
    kube: Kube, bucket: Bucket, options: BackupSelection, destination: Cluster | None, *, create: bool, is_partial: bool
) -> Lineage:
    """Decide the role of a restore's destination. A cluster that a restore has created keeps the first decision."""
    role = given_role(options.role) or (RestoreRole.COPY if options.mask or options.ttl else None)
    may_replay = options.backup == "latest" and not (is_partial or options.has_target)
    begun = decode(destination.annotations.get(ANNOTATION, "")) if destination else {}
    if begun and create:
        until = "latest" if may_replay and begun.get("until") == "latest" else None
        role = role or given_role(begun.get("role", AUTO)) or RestoreRole.COPY
        return Lineage(role=role, until=until, like=begun.get("like"))
    if role not in (None, RestoreRole.SUCCESSOR):
        return Lineage(role=role)
    backup = None if options.abandon else find_entry(bucket, options.backup, options)
    if backup is None:
        return Lineage(role=role or RestoreRole.COPY)
    is_local = backup.namespace == kube.namespace and not options.location(options.namespace).is_of_another_site(backup)
    if not (role or is_local):
        return Lineage(role=RestoreRole.COPY)  # The source may be running where this step cannot see it.
    role = role or _role_for(kube, options, backup, destination, create=create, is_partial=is_partial)
    if role is not RestoreRole.SUCCESSOR:
        return Lineage(role=role, is_presumed_copy=role is RestoreRole.COPY and may_replay)
    replays = may_replay and _archive_continues(bucket, backup, destination)
    copies_spec = create and destination is None and stored_spec(bucket, backup.name) is not None
    return Lineage(role=role, until="latest" if replays else None, like=BACKUP if copies_spec else None)


def find_entry(bucket: Bucket, name: str, options: BackupSelection) -> Backup | None:
    """Return the catalog's entry for a backup's name or for `latest`, or None if it has none."""
    if is_foreign(name):
        return None
    if name == "latest":
        namespace = options.location(options.namespace).namespace
        backups = read_catalog(bucket, options.origin, leftovers=False).latest(options.origin, namespace, physical=True)
        return next((each for each in without_one_offs(bucket, backups) if not lacking_files(bucket, each.name)), None)
    try:
        return parse_backup(name, read_head(bucket, name))
    except Temporary:
        raise
    except StepError:  # Another tool may have written the dump. Otherwise, the search for it reports the cause.
        return None


def _role_for(
    kube: Kube, options: BackupSelection, backup: Backup, destination: Cluster | None, *, create: bool, is_partial: bool
) -> RestoreRole:
    may_succeed = not (is_partial or backup.include or options.has_past_target)
    if destination and destination.name == backup.cluster:
        is_recreated = destination.created_at > backup.end
        if is_recreated and may_succeed:
            return RestoreRole.SUCCESSOR
        return RestoreRole.COPY if options.has_past_target else RestoreRole.SOURCE
    if destination and _continues(destination, backup):
        return RestoreRole.SOURCE
    if not (create and may_succeed):
        return RestoreRole.COPY
    is_gone = not any(_continues(cluster, backup) for cluster in kube.clusters())
    return RestoreRole.SUCCESSOR if is_gone else RestoreRole.COPY


def _continues(cluster: Cluster, backup: Backup) -> bool:
    names = (cluster.name, cluster.annotations.get(SUCCEEDS_ANNOTATION))
    return backup.cluster in names and not cluster.is_being_deleted


def _archive_continues(bucket: Bucket, backup: Backup, destination: Cluster | None) -> bool:
    """Return whether the source has a binlog archive that does not end before the backup."""
    own_since = destination.created_at if destination and destination.name == backup.cluster else None
    try:
        archives = lenient_archives_of(bucket, backup.namespace, backup.cluster)
        newest = next((each for each in archives if not each.history.is_of_cluster(own_since)), None)
        return newest is not None and _reaches(newest.extent(), backup)
    except DamagedArchive:
        return True  # The plan of the recovery reports the damage, and offers the choices.


def _reaches(extent: Extent, backup: Backup) -> bool:
    if extent.shortfall:
        return True
    if not belongs_to(backup, extent.archive.history):
        return extent.complete_until > backup.data_time
    in_backup = gtids_of(backup) | GtidSet.parse(backup.gtid_after)
    return extent.last.known.contains(in_backup) or bool(extent.last.known - in_backup)


def find_extent(bucket: Bucket, backup: Backup) -> Extent | None:
    """Return the binlog history that continues a backup, or None if there is no readable one."""
    with suppress(Refused, DamagedArchive):
        return _read_extent(bucket, backup)
    return None


def _read_extent(bucket: Bucket, backup: Backup) -> Extent:
    return choose_history(lenient_archives_of(bucket, backup.namespace, backup.cluster), [backup], None, GtidSet())


def describe_unreplayed(bucket: Bucket, backup: Backup) -> str:
    """Return a sentence on what the binlog archive has beyond a backup, or an empty string if it has nothing."""
    try:
        extent = _read_extent(bucket, backup)
    except Refused:
        return ""
    except StepError as error:
        return f"The binlog archive may have later transactions, but it cannot be read: {error}"
    if not (later := extent.last.known - gtids_of(backup)):
        return extent.shortfall
    return (
        f"The binlog archive has {counted(len(later), 'later transaction')}, up to {iso(extent.complete_until)}, "
        "which this restore omits. A whole restore with until=latest includes them."
    )
