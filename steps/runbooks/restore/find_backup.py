"""The `find-backup` step, which checks that a backup can be restored before a cluster is deployed for it."""

from __future__ import annotations

import os
from contextlib import suppress
from dataclasses import dataclass, replace

import click

from steps.backups.catalog.foreign_dumps import is_foreign
from steps.backups.catalog.manifest import PHYSICAL
from steps.backups.catalog.missing_files import from_first_intact
from steps.backups.dump_format.metadata import RestorePlan, read_plan
from steps.backups.like import like, read_source, report_unapplied
from steps.backups.loading.cloning import MIN_TRANSACTIONS, can_start_alone, is_worth_cloning
from steps.backups.loading.extensions import has_extensions
from steps.backups.loading.load import check_empty, check_tables, is_older
from steps.backups.loading.stored_request import CHOSEN, encode, parameters_of
from steps.backups.loading.stranded_servers import wait_for_servers
from steps.backups.physical.seeding.choice import NewCluster, check_same_backup, open_backup, unfinished_backup
from steps.backups.recovery.conflicts import foresee
from steps.backups.recovery.run import begun_backup
from steps.backups.recovery.target import find_plan, parse_target, recovery_options
from steps.clients.s3.bucket import Bucket
from steps.cluster import client, options
from steps.cluster.client import Kube
from steps.cluster.credentials import root_credentials
from steps.cluster.spec.copy import lacking, spec_for
from steps.cluster.spec.innodbcluster import (
    DEFAULT_REQUEST,
    QUANTITY,
    SETTINGS,
    VERSION,
    ClusterRequest,
    new_cluster,
    release_of,
    version_for,
)
from steps.cluster.spec.source import SourceSpec
from steps.core.declare import option, parameter, step, target_options
from steps.core.errors import BadParameters, Refused
from steps.core.log import log
from steps.runbooks.restore import request
from steps.runbooks.restore.deployment import new_copy, plain_cluster, resumed_copy
from steps.runbooks.restore.request import reserve_backup


@dataclass(frozen=True)
class FindBackupOutputs:
    found: str = parameter("The backup that will be restored.")
    version: str = parameter("MySQL version for deploy-cluster: the requested one, or else the backup's.")
    servers: int = parameter(
        "Server count for deploy-cluster. It is 1 if the other servers will be cloned later.", default=3
    )
    mycnf: str = parameter(
        "Settings for deploy-cluster: the requested ones plus those of the source server.", default=""
    )
    routers: int = parameter("Router count for deploy-cluster.", default=DEFAULT_REQUEST.routers)
    storage: str = parameter("Volume size for deploy-cluster.", default=DEFAULT_REQUEST.storage)
    overrides: str = parameter("Settings for create-copy, which replace those of the copied mycnf.", default="")
    not_copied: str = parameter(
        "Parts of the source's InnoDBCluster that the new cluster lacks, separated by commas.",
        is_global=True,
        default="",
    )
    kind: str = parameter("Kind of the backup: dump or physical.", default="dump")
    goes_on: bool = parameter("Whether the cluster is to be deployed. It is false in a dry run.", default=True)
    request: str = parameter("The encoded parameters of the restore, for the new cluster's annotation.", default="")


@step("find-backup")
@target_options
@request.backup
@request.from_cluster
@request.schemas
@request.tables
@request.invisible_key
@option(
    "--version",
    type=VERSION,
    default=None,
    help="MySQL version. If empty, the version of the server that was backed up is used.",
)
@recovery_options
@option(
    "--servers", type=click.IntRange(1, 9), default=3, help="Number of MySQL servers. An odd number is recommended."
)
@option(
    "--clone",
    type=click.Choice(["auto", "always", "never"]),
    default="auto",
    help="Load one server and clone the others from it. With `auto`, this is done for a dump with at least 1 GiB of "
    "rows, or for a long replay. Otherwise, all servers receive the backup at the same time.",
)
@option(
    "--mycnf",
    type=SETTINGS,
    default=None,
    help="Server settings of a new cluster, as name=value pairs separated by semicolons. They are added to the "
    "backup's settings.",
)
@request.accept_missing
@like
@option("--routers", type=click.IntRange(0, 9), default=2, help="Number of MySQL Routers, which clients connect to.")
@option("--storage", type=QUANTITY, default="5Gi", help="Volume size of each server in a new cluster.")
@request.keep_events_disabled
@request.abandon
@options.dry_run
def find_backup(
    namespace: str,
    cluster: str,
    backup: str,
    from_cluster: str | None,
    schemas: str | None,
    tables: str | None,
    invisible_key: bool,
    version: str | None,
    until: str | None = None,
    until_gtid: str | None = None,
    before_gtid: str | None = None,
    skip_gtid: str | None = None,
    servers: int = 3,
    clone: str = "auto",
    mycnf: str | None = None,
    accept_missing: bool = False,
    like: str | None = None,
    routers: int = DEFAULT_REQUEST.routers,
    storage: str = DEFAULT_REQUEST.storage,
    keep_events_disabled: bool = False,
    abandon: bool = False,
    dry_run: bool = False,
) -> FindBackupOutputs:
    """Find the backup and check that it can be restored. No data is changed.

    The run stops before a cluster is created if the backup is missing, incomplete, encrypted with a different key or
    incompatible with Group Replication. It also stops if the cluster exists and is not empty, because deploying it
    again could add servers and Routers. Conflicts with skipped transactions or excluded tables stop the run unless they
    are accepted.
    """
    request.check_options(backup, from_cluster)
    request.check_abandon(abandon, create=True)
    recovery_target = parse_target(until, until_gtid, before_gtid, skip_gtid, partial=bool(schemas or tables))
    kube = client.connect(namespace)
    bucket = Bucket.from_environment(connections=16)
    replayed, recovery = 0, None
    parameters = parameters_of(backup=backup, from_cluster=from_cluster, create=True, schemas=schemas, tables=tables)
    parameters |= parameters_of(until=until, until_gtid=until_gtid, before_gtid=before_gtid, skip_gtid=skip_gtid)
    parameters |= parameters_of(invisible_key=invisible_key, accept_missing=accept_missing, servers=servers, like=like)
    parameters |= parameters_of(keep_events_disabled=keep_events_disabled)

    def protect(name: str) -> None:
        if not dry_run:
            reserve_backup(bucket, name, os.environ.get("TIPHYS_WORKFLOW", ""))

    def with_request(outputs: FindBackupOutputs) -> FindBackupOutputs:
        return replace(outputs, goes_on=not dry_run, request=encode({**parameters, CHOSEN: outputs.found}))

    try:
        needs_dump = [
            f"{name} applies only to a dump"
            for name, value in (("schemas", schemas), ("tables", tables), ("invisible-key", invisible_key))
            if value
        ]
        requested = ClusterRequest(servers, routers, version or "", mycnf or "", storage)
        new = NewCluster(kube, bucket, cluster, requested, like, needs_dump)
        existing = kube.find_cluster(cluster)
        if begun := unfinished_backup(existing):
            check_same_backup(bucket, cluster, begun, backup, (namespace, from_cluster or cluster))
            backup = begun
        elif existing and backup == "latest":
            backup = request.first_choice(request.current_primary(kube, existing), existing, parameters)
        candidates = [] if is_foreign(backup) else new.candidates(backup, from_cluster or cluster)
        physical = [item.name for item in candidates if item.physical]
        if physical and backup == "latest" and not recovery_target:
            candidates = from_first_intact(bucket, candidates)
        if recovery_target:
            origin = from_cluster or cluster
            recovery = find_plan(
                bucket, backup, origin, namespace, recovery_target, kube, cluster, physical, parameters
            )
            backup, replayed = recovery.backup.name, len(recovery.gtids)
        elif candidates and candidates[0].physical:
            backup = candidates[0].name
        if backup in physical:
            protect(backup)
            alone = clone == "always" or (clone == "auto" and replayed >= MIN_TRANSACTIONS)
            return with_request(
                _physical_outputs(new, backup, alone=alone, recovery=bool(recovery_target) and not dry_run)
            )
        found = request.resolve(
            kube, bucket, cluster=cluster, backup=backup, from_cluster=from_cluster, schemas=schemas, tables=tables
        )
        if found.ours:
            protect(found.name)
        plan = read_plan(found.source, found.schemas, found.tables)
        check_tables(plan.tables, invisible_key)
        if recovery and (recovery.skipped or recovery.backup.exclude) and not accept_missing:
            foresee(recovery, plan, recovery.archive.history.administrator, invisible_key, accept_missing)
        wanted = ClusterRequest(servers, routers, mycnf=mycnf or "", storage=storage)
        copied, unapplied = "", []
        if not like:
            deployment = plain_cluster(plan, cluster, wanted, existing, replay=bool(recovery_target))
        elif existing is not None:
            deployment = resumed_copy(existing, wanted)
        else:
            source = read_source(kube, like, found.source, found.name)
            deployment = new_copy(plan, cluster, wanted, source, replay=bool(recovery_target))
            copied = source.spec.get("mycnf", "")
        if existing is not None:
            _check_cluster_is_empty(kube, cluster, plan, invisible_key, recovery=bool(recovery_target), dry_run=dry_run)
            deploy_version = version or ""  # If this is empty, deploy-cluster keeps the cluster's version.
        else:
            deploy_version = _version(plan, version)
            given = deployment.overrides or deployment.request.mycnf
            unapplied = report_unapplied(cluster, plan.settings, given, copied)
    finally:
        bucket.close()
    log(
        "backup-found",
        backup=found.name,
        place=plan.place,
        tables=len(plan.tables),
        chunks=len(plan.chunks),
        server_version=plan.instance.server_version,
    )
    cloning = clone == "always" or (clone == "auto" and (is_worth_cloning(plan, replayed) or has_extensions(plan)))
    if deployment.warning:
        log("warning-given", message=deployment.warning)
    outputs = FindBackupOutputs(
        found=found.name,
        version=deploy_version,
        servers=1 if cloning and can_start_alone(kube, cluster) else deployment.request.servers,
        mycnf=deployment.request.mycnf,
        routers=deployment.request.routers,
        storage=deployment.request.storage,
        overrides=deployment.overrides,
        not_copied=", ".join([*deployment.not_copied, *unapplied]),
    )
    return with_request(outputs)


def _physical_outputs(new: NewCluster, name: str, *, alone: bool, recovery: bool) -> FindBackupOutputs:
    """Return this step's outputs for a physical backup.

    In this case clone-backup creates the cluster, and deploy-cluster only checks it. With `alone`, the cluster is
    created with one server.
    """
    kube, cluster = new.kube, new.name
    backup, lacks = open_backup(new.bucket, name), []
    backup.check_listing()
    wanted, source = new.plan(backup)
    # Each server stores a new master key during its clone, and servers that share a keyring file must take turns.
    servers = 1 if alone or backup.recording.encrypted_tablespaces else wanted.servers
    if existing := kube.find_cluster(cluster):
        servers = existing.server_count
        if recovery and "initDB" not in existing.spec:
            wait_for_servers(kube, cluster, root_credentials(kube, existing))
    elif source:
        lacks = list(spec_for(source, cluster)[1])
    else:
        with suppress(BadParameters):  # The stored spec is only used for a warning, so ignore a damaged one.
            stored = SourceSpec.parse(backup.manifest.cluster_spec, name)
            lacks = [*lacking(stored, new_cluster(cluster, wanted)), *stored.omitted]
    if lacks:
        advice = "Add those that you need after the restore" if source else "Set like=backup to copy the source's spec"
        log("warning-given", message=f"{cluster} will lack these parts of its source: {', '.join(lacks)}. {advice}.")
    if not existing:
        copied = source.spec.get("mycnf", "") if source else ""
        lacks += report_unapplied(cluster, backup.manifest.settings, wanted.mycnf, copied)
    log("backup-found", backup=name, place=backup.source.place, server_version=backup.manifest.server_version)
    return FindBackupOutputs(name, "", servers, "", wanted.routers, wanted.storage, "", ", ".join(lacks), PHYSICAL)


def _version(plan: RestorePlan, requested: str | None) -> str:
    """Return the MySQL version for a new cluster, or "" for the operator's default."""
    requested = release_of(requested or "", plan.instance.server_version)
    if requested and is_older(requested, plan):
        raise Refused(
            f"The backup is from MySQL {plan.instance.server_version}, but version={requested} is older and may not be "
            "able to load it. Nothing was changed. Omit `version` to use the backup's version."
        )
    return requested or version_for(plan.instance.server_version)


def _check_cluster_is_empty(
    kube: Kube, cluster: str, plan: RestorePlan, invisible_key: bool, *, recovery: bool, dry_run: bool
) -> None:
    """Raise Refused if the cluster contains data.

    The check is skipped if the cluster has no primary yet, because deploy-cluster waits for one.
    """
    resource = kube.cluster(cluster)
    credentials = root_credentials(kube, resource)
    if recovery and not dry_run and resource.is_initialized:
        # A server that restarted during an earlier binlog replay cannot rejoin the group by itself.
        # Make restarted servers rejoin the group now, or deploy-cluster would time out while it waits for them.
        wait_for_servers(kube, cluster, credentials)
    if target := request.current_primary(kube, resource):
        if recovery and begun_backup(target):
            return
        with target.session() as connection:
            check_empty(connection, plan, invisible_key)
