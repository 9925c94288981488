"""Defines the options that select a backup and the objects to restore, and looks up and leases the backup in S3."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass

import click

from steps.backups.catalog.foreign_dumps import BACKUP, find_foreign, is_foreign
from steps.backups.catalog.leases import FOLDER, read_lease
from steps.backups.catalog.listing import find_backup, parse_backup, read_catalog, read_head
from steps.backups.catalog.missing_files import from_first_intact
from steps.backups.catalog.origin import cluster_of
from steps.backups.documents import InvalidDump
from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.source import S3Source
from steps.backups.loading.rows import Target
from steps.backups.recovery.partial_backups import best_of_latest, log_choice, without_one_offs
from steps.backups.restoring.stored_request import ANNOTATION, CHOSEN, Parameters, decode
from steps.backups.restoring.unfinished import UnfinishedRestore, continued_backup, read_unfinished
from steps.clients.kube.pods import name_of
from steps.clients.mysql.name_pattern import SCHEMA_LIST, TABLE_LIST, split_name, split_patterns
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.retry import ObjectNotFound
from steps.cluster.model.client import Kube
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.resource import Cluster
from steps.cluster.state.restores.scope import parse_tables
from steps.cluster.state.topology import read_topology
from steps.core.declare import option
from steps.core.documents import lookup
from steps.core.errors import BadParameters, StepError
from steps.core.log import log
from steps.core.parameters import CLUSTER_NAME

SCHEMA_NAMES = SCHEMA_LIST
TABLE_NAMES = TABLE_LIST

backup = option(
    "--backup",
    required=True,
    type=BACKUP,
    help="Name of the backup, or latest for the cluster's newest backup, which is refused if that one is damaged "
    "and no replay makes up for it. For a dump made by another tool, "
    "use mysqlbackup/NAME (a MySQLBackup of the operator) or s3://BUCKET/FOLDER/.",
)
from_cluster = option(
    "--from-cluster",
    type=CLUSTER_NAME,
    default=None,
    help="Cluster that backup=latest refers to. If empty, it is the cluster that is being restored.",
)
schemas = option(
    "--schemas",
    type=SCHEMA_NAMES,
    default=None,
    help="Schemas to restore, separated by commas. If both schemas and tables are empty, everything is restored, "
    "including accounts and grants. Otherwise, only the definers of the restored objects are, as locked accounts.",
)
tables = option(
    "--tables",
    type=TABLE_NAMES,
    default=None,
    help="Tables to restore (schema.table), separated by commas. Their triggers are restored, too.",
)
invisible_key = option(
    "--invisible-key",
    type=click.BOOL,
    default=False,
    help="Give tables without a key an invisible primary key. Otherwise, a backup with such tables is refused.",
)
accept_missing = option(
    "--accept-missing",
    type=click.BOOL,
    default=False,
    help="Succeed even if the server refuses some objects of the backup, or if they conflict with skipped transactions "
    "or excluded tables. These objects are always listed in the result.",
)
keep_events_disabled = option(
    "--keep-events-disabled",
    type=click.BOOL,
    default=None,
    help="Restore scheduled events in the disabled state, so that none of them deletes or changes the restored rows. "
    "If empty, they are disabled in a copy, and run in a successor or in the cluster that was backed up.",
)
abandon = option(
    "--abandon",
    type=click.BOOL,
    default=False,
    help="Give up the unfinished restore of this backup and keep the data as it is, so that the cluster can be backed "
    "up again. With backup=latest, every unfinished restore is abandoned.",
)


@dataclass(frozen=True)
class RestoreRequest:
    """A located backup and the objects to restore from it.

    Attributes:
        name: The folder name of a Tiphys backup, or else the reference as the user gave it.
        ours: Whether the backup is under `backups/` in the configured bucket.
        schemas: Selected schemas. If this and `tables` are empty, everything is restored.
        tables: Selected tables, as (schema, table).
        left_out: The backup's `include` and `exclude` patterns. Empty for a complete backup.
    """

    source: S3Source
    name: str
    ours: bool
    schemas: list[str]
    tables: Sequence[tuple[str, str]]
    left_out: str = ""


def check_options(backup: str, from_cluster: str | None) -> None:
    """Raise BadParameters if from-cluster is combined with a named backup of another cluster."""
    if from_cluster and backup != "latest" and cluster_of(backup) != from_cluster:
        raise BadParameters(
            f"from-cluster={from_cluster} can only be used with backup=latest or a backup of that cluster, but backup "
            f"is {backup}"
        )


def check_abandon(abandon: bool, create: bool) -> None:
    if abandon and create:
        raise BadParameters("abandon=true applies only to an existing cluster. Omit create.")


def current_primary(kube: Kube, resource: Cluster | None) -> Target | None:
    """Return the primary of a cluster if it exists and has one. This neither waits nor changes anything."""
    if resource is None:
        return None
    credentials = root_credentials(kube, resource)
    topology = read_topology(ClusterHandle(kube, name_of(resource), credentials))
    if topology.primary is None or not topology.primary.address:
        return None
    others = tuple(member.address for member in topology.secondaries if member.address)
    primary = topology.primary
    return Target(primary.address, credentials, others=others, cluster=name_of(resource), pod=primary.pod)


def first_choice(target: Target | None, resource: Cluster, parameters: Parameters) -> str:
    """Return the backup that an earlier attempt at the same restore chose for `backup=latest`, or else "latest"."""
    if target is not None:
        with target.session() as connection:
            unfinished = read_unfinished(connection, resource)
    else:
        created = decode(lookup(resource, "metadata", "annotations", ANNOTATION) or "")
        unfinished = [UnfinishedRestore(created[CHOSEN], created)] if CHOSEN in created else []
    return continued_backup(unfinished, parameters, name_of(resource)) or "latest"


def resolve(
    cluster: ClusterHandle,
    bucket: Bucket,
    *,
    backup: str,
    from_cluster: str | None,
    schemas: str | None,
    tables: str | None,
    from_namespace: str | None = None,
) -> RestoreRequest:
    """Locate a backup and parse the selection of schemas and tables.

    Raises:
        BadParameters: A table is not written as schema.table.
        StepError: The backup does not exist.
    """
    chosen = parse_tables(split_patterns(tables))
    if is_foreign(backup):
        source = find_foreign(cluster.kube, bucket, backup)
    else:
        source = find_backup(
            bucket, backup, from_cluster or cluster.name, from_namespace or cluster.namespace, intact=True
        )
    folder = source.prefix.rstrip("/").rpartition("/")[2]
    ours = source.place == S3Source(bucket, backup_prefix(folder)).place
    if ours and is_foreign(backup):
        # Later steps get the name instead of the address, so that name must lead to the same dump.
        ours = _is_readable_by_name(bucket, folder)
    if not (ours and _is_partial(bucket, folder)):
        return RestoreRequest(source, folder if ours else backup, ours, _split_names(schemas), chosen)
    catalog = read_catalog(bucket, cluster_of(folder), leftovers=False)
    found = parse_backup(folder, read_head(bucket, folder))
    siblings = [item for item in catalog.of(found.cluster, found.namespace) if not item.physical]
    if backup == "latest":
        usual = without_one_offs(bucket, from_first_intact(bucket, catalog.latest(found.cluster, found.namespace)))
        if usual[0].name != found.name:
            log("backup-passed-over", backup=found.name, why=f"it is a one-off backup with {found.selection}")
        found = best_of_latest(bucket, [from_first_intact(bucket, usual)[0], *siblings])
    log_choice(found, siblings)
    source = S3Source(bucket, backup_prefix(found.name))
    return RestoreRequest(source, found.name, ours, _split_names(schemas), chosen, found.selection)


def _is_readable_by_name(bucket: Bucket, name: str) -> bool:
    try:
        with suppress(ObjectNotFound):  # A dump of another tool has no manifest.
            parse_backup(name, read_head(bucket, name))
    except InvalidDump:
        return False
    return True


def _is_partial(bucket: Bucket, name: str) -> bool:
    try:
        return bool(parse_backup(name, read_head(bucket, name)).selection)
    except ObjectNotFound, InvalidDump:
        # The dump was made by another tool or is damaged. A later check reports any damage.
        return False


def _split_names(text: str | None) -> list[str]:
    return [split_name(name)[0] if "`" in name else name for name in split_patterns(text)]


def reserve_backup(bucket: Bucket, name: str, run: str) -> None:
    """Take a lease that lasts until it expires, or until the same run has restored the backup."""
    with read_lease(bucket, name, run, lingers=True, required=False):
        pass


@contextmanager
def restore_lease(bucket: Bucket, name: str, run: str) -> Iterator[None]:
    """Hold a lease during a restore. If the restore succeeds, also remove the lease of `reserve_backup`."""
    with read_lease(bucket, name, run, required=False):
        yield
    with suppress(StepError):
        bucket.delete(f"{FOLDER}/{name}/{run}.lingers")
