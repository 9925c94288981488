"""The `restore` step, which loads a backup into an empty cluster, or selected schemas and tables into a live one."""

from __future__ import annotations

import os
import time
from contextlib import nullcontext
from dataclasses import replace as replaced
from functools import partial

import click

from steps.backups.binlogs.replay.plan import RecoveryTarget
from steps.backups.catalog.foreign_dumps import BACKUP
from steps.backups.catalog.leases import read_lease
from steps.backups.catalog.manifest import NotADump
from steps.backups.dump_format.metadata import read_plan
from steps.backups.like import like, planned_servers
from steps.backups.loading.cloning import LoneServer, grow
from steps.backups.loading.grants import share_partial_revokes
from steps.backups.loading.load import RestoreOutputs, restore_from
from steps.backups.loading.primary import find_primary, on_primary
from steps.backups.loading.rows import Target
from steps.backups.loading.stored_request import ANNOTATION, CHOSEN, Parameters, parameters_of
from steps.backups.loading.stranded_servers import clean_up_servers
from steps.backups.loading.time_zone import apply_time_zone, deferred_time_zone
from steps.backups.loading.unlogged import never_alone
from steps.backups.physical.seeding.choice import FINISHED_ANNOTATION, check_same_backup, unfinished_backup
from steps.backups.recovery.run import begun_backup, check_recovery, recover
from steps.backups.recovery.target import find_plan, parse_target, recovery_options
from steps.clients.s3.bucket import Bucket
from steps.cluster import client, options
from steps.cluster.client import CLUSTERS, Kube
from steps.cluster.spec.innodbcluster import DEFAULT_REQUEST
from steps.core.declare import option, step, target_options
from steps.core.documents import lookup
from steps.core.errors import BadParameters, Incomplete, Refused, Temporary
from steps.core.report.text import counted
from steps.core.termination import fail_on_sigterm
from steps.runbooks.restore import request
from steps.runbooks.restore.abandon import abandon_restores
from steps.runbooks.restore.clone_backup import finish_clone
from steps.runbooks.restore.dry_run import describe_restore
from steps.runbooks.restore.live_source import live_settings, restrictive_settings
from steps.runbooks.restore.request import restore_lease


@step("restore")
@target_options
@request.backup
@request.from_cluster
@option(
    "--create",
    type=click.BOOL,
    default=False,
    help="Deploy the cluster first, with the parameters of deploy-cluster. The cluster must contain no other data.",
)
@request.schemas
@request.tables
@option(
    "--replace",
    type=click.BOOL,
    default=False,
    help="Replace existing tables. The old ones are moved to schemas named SCHEMA__before_ID and kept there.",
)
@request.invisible_key
@request.accept_missing
@option("--parallel", type=click.IntRange(1, 32), default=4, help="Number of connections that load rows.")
@recovery_options
@option(
    "--grow-to",
    type=click.IntRange(1, 9),
    default=1,
    help="Final number of servers. If create is set, a single-server cluster is scaled up after the load, and the new "
    "servers clone the first one.",
)
@request.keep_events_disabled
@like
@option("--chosen", type=BACKUP, default=None, help="The backup that find-backup chose for backup=latest.")
@request.abandon
@options.dry_run
def restore(
    namespace: str,
    cluster: str,
    backup: str,
    from_cluster: str | None,
    create: bool,
    schemas: str | None,
    tables: str | None,
    replace: bool,
    invisible_key: bool,
    accept_missing: bool,
    parallel: int,
    until: str | None = None,
    until_gtid: str | None = None,
    before_gtid: str | None = None,
    skip_gtid: str | None = None,
    grow_to: int = 1,
    keep_events_disabled: bool = False,
    like: str | None = None,
    chosen: str | None = None,
    abandon: bool = False,
    dry_run: bool = False,
) -> RestoreOutputs:
    """Restore a whole backup, or selected schemas and tables, from S3 into a cluster.

    Rows are streamed to the primary over several connections and verified during the load. An interrupted restore
    resumes where it stopped. Replaced tables are moved aside, never overwritten. Objects that the server rejects are
    reported, and the rest is restored. The step ends when every ONLINE member has applied the restore. With until or a
    GTID, the binlog archive is replayed after the backup is loaded.
    """
    request.check_options(backup, from_cluster)
    request.check_abandon(abandon, create)
    if like and not create:
        raise BadParameters(f"like={like} applies only to a new cluster. Set create=true, or omit like.")
    recovery_target = parse_target(
        until, until_gtid, before_gtid, skip_gtid, partial=bool(schemas or tables or replace)
    )
    kube = client.connect(namespace)
    bucket = Bucket.from_environment(connections=parallel + 16)
    workflow = os.environ.get("TIPHYS_WORKFLOW", "")
    if abandon:
        target = _existing_primary(kube, cluster) if dry_run else find_primary(kube, cluster)
        return _summary(backup, [abandon_restores(kube, cluster, target, backup, dry_run=dry_run)])
    parameters = parameters_of(backup=backup, from_cluster=from_cluster, create=create, schemas=schemas, tables=tables)
    parameters |= parameters_of(until=until, until_gtid=until_gtid, before_gtid=before_gtid, skip_gtid=skip_gtid)
    parameters |= parameters_of(invisible_key=invisible_key, accept_missing=accept_missing, replace=replace, like=like)
    parameters |= parameters_of(keep_events_disabled=keep_events_disabled, servers=create and grow_to)
    resource = kube.find_cluster(cluster)
    cloned = unfinished_backup(resource, workflow)
    if cloned and resource:
        if not create or schemas or tables or replace or ("initDB" in resource.spec and not dry_run):
            raise Refused.because(
                [f"{cluster} has an unfinished restore of {cloned}. Finish it with create=true backup={cloned}"]
            )
        check_same_backup(bucket, cluster, cloned, backup, (namespace, from_cluster or cluster))
    if backup == "latest" and (cloned or chosen):
        backup = cloned or chosen or backup
    elif backup == "latest" and resource:
        primary = request.current_primary(kube, resource) if dry_run else find_primary(kube, cluster)
        backup = request.first_choice(primary, resource, parameters)
    if dry_run:
        return _dry_run(kube, bucket, cluster, backup, parameters, recovery_target)
    if like and grow_to == DEFAULT_REQUEST.servers:
        grow_to = planned_servers(kube.cluster(cluster)) or grow_to
    # Only find-backup's lease ends with the restore. verify-backup, which also calls this step, still needs its own.
    lease = restore_lease if chosen else read_lease
    may_clone = create and grow_to > 1
    is_alone = LoneServer(kube, cluster, bucket).is_alone if may_clone else never_alone
    if resource and cloned:
        rest = None
        if recovery_target:
            rest = find_plan(bucket, cloned, cluster, namespace, recovery_target, kube, cluster, [cloned])
        work = partial(
            finish_clone,
            cluster=resource,
            plan=rest,
            workflow=workflow,
            accept_missing=accept_missing,
            keep_events_disabled=keep_events_disabled,
            later_settings=restrictive_settings(kube, rest) if rest else {},
            live_settings=live_settings(kube, rest) if rest else None,
        )
        with fail_on_sigterm(), lease(bucket, cloned, workflow):
            outputs = on_primary(kube, cluster, work, never_alone)
        clean_up_servers(kube, cluster, find_primary(kube, cluster))
    elif recovery_target:
        if backup == "latest":
            backup = begun_backup(find_primary(kube, cluster)) or backup
        plan = find_plan(bucket, backup, from_cluster or cluster, namespace, recovery_target, kube, cluster)
        work = partial(
            recover,
            plan=plan,
            workflow=workflow,
            invisible_key=invisible_key,
            parallel=parallel,
            accept_missing=accept_missing,
            later_settings=restrictive_settings(kube, plan),
            live_settings=live_settings(kube, plan),
            parameters={**parameters, CHOSEN: plan.backup.name},
            keep_events_disabled=keep_events_disabled,
        )
        with fail_on_sigterm(), lease(bucket, plan.backup.name, workflow):
            outputs = replaced(on_primary(kube, cluster, work, is_alone), left_out=plan.backup.selection)
        clean_up_servers(kube, cluster, find_primary(kube, cluster))
    else:
        found = request.resolve(
            kube, bucket, cluster=cluster, backup=backup, from_cluster=from_cluster, schemas=schemas, tables=tables
        )
        work = partial(
            restore_from,
            found.source,
            name=found.name,
            only=found.schemas,
            tables=found.tables,
            replace=replace,
            must_be_empty=create,
            take_gtids=True,
            parameters={**parameters, CHOSEN: found.name},
            invisible_key=invisible_key,
            parallel=parallel,
            workflow=workflow,
            accept_missing=accept_missing,
            keep_events_disabled=keep_events_disabled,
        )
        # Protect a Tiphys backup from pruning with a lease. Other tools' dumps are never pruned and need none.
        with lease(bucket, found.name, workflow) if found.ours else nullcontext():
            outputs = on_primary(kube, cluster, work, is_alone, foreign=not found.ours)
        outputs = replaced(outputs, left_out=found.left_out)
    if create and outputs.members_online < grow_to:
        started = time.monotonic()
        online = grow(kube, cluster, find_primary(kube, cluster), grow_to, outputs.seconds)
        applied = round(outputs.seconds_applied + time.monotonic() - started, 3)
        outputs = replaced(outputs, members_online=online, seconds_applied=applied)
    if create and (zone := deferred_time_zone(resource)):
        apply_time_zone(find_primary(kube, cluster), zone)
    if may_clone:
        share_partial_revokes(find_primary(kube, cluster))
    if unfinished_backup(resource, workflow):
        kube.annotate(CLUSTERS, cluster, {FINISHED_ANNOTATION: workflow or "manual"})
    if resource and lookup(resource, "metadata", "annotations", ANNOTATION):
        kube.annotate(CLUSTERS, cluster, {ANNOTATION: None})
    if outputs.verdict == "incomplete" and not accept_missing:
        raise Incomplete(
            f"{cluster} is restored, but these objects are missing or differ from the source: "
            f"{outputs.missing_objects}. The log has the reason for each. Repair them manually, or set "
            "accept-missing=true if they are not needed.",
            outputs,
        )
    return outputs


def _dry_run(
    kube: Kube, bucket: Bucket, cluster: str, backup: str, parameters: Parameters, until: RecoveryTarget | None
) -> RestoreOutputs:
    """Check a restore and describe it. With `create`, find-backup has already checked the new cluster."""
    create, origin = "create" in parameters, parameters.get("from-cluster", cluster)
    invisible_key, accept_missing = "invisible-key" in parameters, "accept-missing" in parameters
    resource = kube.find_cluster(cluster)
    target = request.current_primary(kube, resource) if create else _existing_primary(kube, cluster)
    lines, replay = [] if resource else [f"Deploy the cluster {cluster}."], []
    if until:
        plan = find_plan(bucket, backup, origin, kube.namespace, until, kube, cluster, [backup] if create else [])
        if target and not plan.backup.physical:
            check_recovery(target, plan, invisible_key, accept_missing)
        backup, target, replay = plan.backup.name, None, [f"Replay {counted(len(plan.gtids), 'transaction')}."]
    schemas, tables = parameters.get("schemas"), parameters.get("tables")
    try:
        found = request.resolve(
            kube, bucket, cluster=cluster, backup=backup, from_cluster=origin, schemas=schemas, tables=tables
        )
    except NotADump:
        if not create:
            raise
        return _summary(backup, [*lines, f"Clone all data of the physical backup {backup}.", *replay])
    lines += describe_restore(
        read_plan(found.source, found.schemas, found.tables),
        target,
        replace="replace" in parameters,
        must_be_empty=create,
        invisible_key=invisible_key,
        accept_missing=accept_missing,
    )
    return replaced(_summary(found.name, [*lines, *replay]), left_out=found.left_out)


def _summary(backup: str, lines: list[str]) -> RestoreOutputs:
    """Return the outputs of a run that restores nothing."""
    return RestoreOutputs(backup, 0, 0.0, 0.0, "", "", "", "", "", "", members_online=0, plan="\n".join(lines))


def _existing_primary(kube: Kube, cluster: str) -> Target:
    if target := request.current_primary(kube, kube.cluster(cluster)):
        return target
    raise Temporary(f"{cluster} has no primary. Run check-cluster.")
