"""Step `find-backup`: whether a backup can be restored at all, before a cluster is deployed for it."""

from __future__ import annotations

from dataclasses import dataclass

import click

from steps.declare import option, parameter, step, target_options
from steps.dumps.metadata import RestorePlan, read_plan
from steps.errors import Refused
from steps.kube import client
from steps.kube.client import Kube
from steps.log import log
from steps.mysql.connection import root_credentials
from steps.mysql.innodbcluster import SETTINGS, VERSION, release_of, version_for
from steps.mysql.topology import read_topology
from steps.restore import request
from steps.restore.cloning import can_start_alone, is_worth_cloning
from steps.restore.conflicts import foresee
from steps.restore.extensions import has_extensions
from steps.restore.load import check_empty, check_tables, is_older
from steps.restore.recovery import begun_backup
from steps.restore.recovery_target import find_plan, parse_target, recovery_options
from steps.restore.rows import Target
from steps.restore.settings_plan import settings_to_deploy
from steps.restore.stranded_servers import wait_for_servers
from steps.s3.bucket import Bucket


@dataclass(frozen=True)
class FindBackupOutputs:
    """What find-backup tells."""

    found: str = parameter("The backup that will be restored.")
    version: str = parameter("Version for deploy-cluster: as asked for, else that of the backup's server.")
    servers: int = parameter("Servers for deploy-cluster: one, if the others are to clone it afterwards.", default=3)
    mycnf: str = parameter("Settings for deploy-cluster: as asked for, and those of the backup's server.", default="")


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
    help="MySQL version. Empty: the version of the server that was backed up.",
)
@recovery_options
@option("--servers", type=click.IntRange(1, 9), default=3, help="Number of MySQL servers; odd numbers are best.")
@option(
    "--clone",
    type=click.Choice(["auto", "always", "never"]),
    default="auto",
    help="Load one server and let the others clone it, which is faster for large backups. auto: from 1 GiB of rows.",
)
@option(
    "--mycnf",
    type=SETTINGS,
    default=None,
    help="Server settings of a new cluster: name=value, separated by semicolons. They are added to the backup's.",
)
@request.accept_missing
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
) -> FindBackupOutputs:
    """Find the backup, and read its description as restore does; changes no data.

    A backup that is not there, not whole, encrypted with another key, or that a group does not take, ends the run
    before a cluster is made for it. So does a cluster that is there already and not empty: to deploy it anew might add
    servers and Routers to it. So do conflicts with skipped transactions or excluded tables, unless they are accepted.
    """
    request.check_options(backup, from_cluster)
    moment = parse_target(until, until_gtid, before_gtid, skip_gtid, partial=bool(schemas or tables))
    kube = client.connect(namespace)
    bucket = Bucket.from_environment(connections=16)
    replayed, recovery = 0, None
    try:
        if moment:
            recovery = find_plan(bucket, backup, from_cluster or cluster, namespace, moment, kube, cluster)
            backup, replayed = recovery.backup.name, len(recovery.gtids)
        found = request.resolve(
            kube, bucket, cluster=cluster, backup=backup, from_cluster=from_cluster, schemas=schemas, tables=tables
        )
        plan = read_plan(found.source, found.schemas, found.tables)
        check_tables(plan.tables, invisible_key)
        if recovery and (recovery.skipped or recovery.backup.exclude) and not accept_missing:
            foresee(recovery, plan, recovery.archive.history.administrator, invisible_key, accept_missing)
        existing = kube.find("innodbclusters", cluster)
        mycnf = settings_to_deploy(plan, mycnf or "", existing, replay=bool(moment))
        if existing is not None:
            _check_cluster_is_empty(kube, cluster, plan, invisible_key, recovery=bool(moment))
            chosen = version or ""  # deploy-cluster leaves it at the version that it has
        else:
            chosen = _version(plan, version)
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
    return FindBackupOutputs(found.name, chosen, 1 if cloning and can_start_alone(kube, cluster) else servers, mycnf)


def _version(plan: RestorePlan, asked: str | None) -> str:
    """Return the version of a new cluster; empty for the operator's own."""
    asked = release_of(asked or "", plan.instance.server_version)
    if asked and is_older(asked, plan):
        raise Refused(
            f"The backup is of MySQL {plan.instance.server_version}, and version={asked} is asked for: an older server "
            "may not take it. Nothing was changed. Leave version away to have that of the backup."
        )
    return asked or version_for(plan.instance.server_version)


def _check_cluster_is_empty(
    kube: Kube, cluster: str, plan: RestorePlan, invisible_key: bool, *, recovery: bool
) -> None:
    """Refuse a cluster that has something; one without a primary is being made, which deploy-cluster waits for."""
    resource = kube.cluster(cluster)
    credentials = root_credentials(kube, resource)
    if recovery and (resource.get("status") or {}).get("createTime"):
        # deploy-cluster would wait in vain for a server that restarted during an earlier run's replay.
        wait_for_servers(kube, cluster, credentials)
    primary = read_topology(kube, cluster, credentials=credentials).primary
    if primary is not None and primary.address:
        target = Target(primary.address, credentials)
        if recovery and begun_backup(target):
            return
        with target.session() as connection:
            check_empty(connection, plan, invisible_key)
