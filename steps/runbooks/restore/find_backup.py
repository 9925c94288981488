"""The `find-backup` step, which checks that a backup can be restored before a cluster is deployed for it."""

from contextlib import closing, suppress
from dataclasses import dataclass, replace

import click

from steps.backups.catalog.foreign_dumps import is_foreign
from steps.backups.catalog.listing import read_catalog
from steps.backups.catalog.missing_files import from_first_intact
from steps.backups.catalog.origin import cluster_of
from steps.backups.dump_format.manifest import PHYSICAL
from steps.backups.dump_format.metadata import RestorePlan
from steps.backups.like import report_unapplied, source_for
from steps.backups.loading.extensions import has_extensions
from steps.backups.loading.settings_plan import new_cluster_settings
from steps.backups.loading.strict_mode import may_have_lenient_table
from steps.backups.physical.seeding.choice import NewCluster, open_backup, unfinished_backup
from steps.backups.recovery.conflicts import foresee
from steps.backups.recovery.partial_backups import without_one_offs
from steps.backups.recovery.run import begun_backup
from steps.backups.restore_role import AUTO
from steps.backups.restoring.cloning import MIN_TRANSACTIONS, is_worth_cloning
from steps.backups.restoring.load import check_empty, check_tables, is_older
from steps.backups.restoring.stored_request import CHOSEN, MARK, Parameters, encode
from steps.backups.restoring.stranded_servers import wait_for_servers
from steps.cluster.model.client import Kube
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.operator.data_volumes import size_in_spec
from steps.cluster.model.releases import version_for
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec import options as spec_options
from steps.cluster.model.spec.build import describe_size
from steps.cluster.model.spec.copy import lacking, spec_for
from steps.cluster.model.spec.creation import preview_cluster
from steps.cluster.model.spec.innodbcluster import DEFAULT_REQUEST, VERSION, ClusterRequest
from steps.cluster.model.spec.new_version import resolve_version
from steps.cluster.model.spec.profiles import read_profiles
from steps.cluster.model.spec.source import SourceSpec
from steps.cluster.operations.creation.old_volumes import refuse_old_volumes
from steps.core.declare import option_field, parameter, step
from steps.core.errors import BadParameters, Refused
from steps.core.log import log
from steps.core.submission import submit
from steps.core.text import join_names
from steps.runbooks.restore import request
from steps.runbooks.restore.choice import BackupChoice, require_approved
from steps.runbooks.restore.deployment import new_copy, plain_cluster, resumed_copy
from steps.runbooks.restore.dry_run import plan_restore
from steps.runbooks.restore.latest import check_latest
from steps.runbooks.restore.masked_destination import decide_mark
from steps.runbooks.restore.options import BackupSelection
from steps.runbooks.restore.request import reserve_backup
from steps.runbooks.restore.space import storage_warning

_MOST_SUGGESTIONS = 3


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
    final_servers: int = parameter("Server count at the end of the restore.", default=DEFAULT_REQUEST.servers)
    role: str = parameter("The role of the new cluster, for the later steps.", default=AUTO)
    like: str = parameter("The value of like for the later steps, which a successor has by default.", default="")
    until: str = parameter("The value of until for the restore step, which a successor has by default.", default="")
    kind: str = parameter("Kind of the backup: dump or physical.", default="dump")
    goes_on: bool = parameter("Whether the cluster is to be deployed. It is false in a dry run.", default=True)
    request: str = parameter("The encoded parameters of the restore, for the new cluster's annotation.", default="")
    plan: str = parameter("What the run would do, if it waits for approval.", is_global=True, default="")
    size: str = parameter(spec_options.SIZE_HELP, is_global=True, default="")


@dataclass(frozen=True, kw_only=True)
class FindBackupOptions(BackupSelection):
    version: str | None = option_field(
        type=VERSION,
        default=None,
        help="MySQL version. If empty, the version of the server that was backed up is used.",
    )
    servers: int | None = option_field(spec_options.servers)
    clone: str = option_field(
        type=click.Choice(["auto", "always", "never"]),
        default="auto",
        help="Load one server and clone the others from it. With `auto`, this is done for a dump with at least 1 GiB "
        "of rows or with very wide tables, or for a long replay. Otherwise, all servers receive the backup at the "
        "same time.",
    )
    routers: int | None = option_field(spec_options.routers)
    storage: str | None = option_field(spec_options.storage)
    cpu: str | None = option_field(spec_options.cpu)
    memory: str | None = option_field(spec_options.memory)
    storage_class: str | None = option_field(spec_options.storage_class)
    profile: str | None = option_field(spec_options.profile)


@step("find-backup", "preflight")
def find_backup(options: FindBackupOptions) -> FindBackupOutputs:
    """Find the backup and check that it can be restored. No data is changed.

    The run stops before a cluster is created if the backup is missing, incomplete, encrypted with a different key or
    incompatible with Group Replication. It also stops if old volumes have the cluster's name, or if the cluster exists
    and is not empty, because deploying it again could add servers and Routers. Conflicts with skipped transactions or
    excluded tables stop the run unless they are accepted.
    """
    choice = BackupChoice(options, create=True)
    options = choice.options
    parameters = options.stored(servers=options.servers, create=True)
    dump_only = {"schemas": options.schemas, "tables": options.tables, "invisible-key": options.invisible_key}
    dump_only["mask"] = options.mask
    needs_dump = [f"{name} applies only to a dump" for name, value in dump_only.items() if value]
    wanted = spec_options.request_of(options)
    new = NewCluster(choice.kube, choice.bucket, options.cluster, wanted, options.like, needs_dump, choice.lineage.role)
    with closing(choice.bucket):
        if choice.resource is None:
            _refuse_old_volumes(choice)
        if options.backup == "latest" and not options.from_cluster:
            _require_own_backups(choice, parameters)
        is_physical = _choose(choice, new, parameters)
        choice.mark = decide_mark(choice, parameters, is_final=False)
        if not choice.is_read_only:
            require_approved(lambda: plan_restore(choice, None))
        if not choice.is_read_only and (is_physical or choice.found.ours):
            reserve_backup(choice.bucket, choice.backup if is_physical else choice.found.name, choice.workflow)
        replayed = len(choice.recovery.gtids) if choice.recovery else 0
        if is_physical:
            alone = options.clone == "always" or (options.clone == "auto" and replayed >= MIN_TRANSACTIONS)
            recovery = bool(choice.recovery) and not choice.is_read_only
            outputs = _physical_outputs(new, choice.backup, alone=alone, recovery=recovery)
        else:
            outputs = _dump_outputs(choice, replace(wanted, version=""), replayed)
        plan = choice.show(plan_restore(choice, None)) if choice.asks else ""
    return replace(
        outputs,
        role=options.role,
        like=options.like or "",
        until=options.until or "",
        goes_on=not choice.is_read_only,
        request=encode({**parameters, "servers": str(outputs.final_servers), CHOSEN: outputs.found, MARK: choice.mark}),
        plan=plan,
    )


def _refuse_old_volumes(choice: BackupChoice[FindBackupOptions]) -> None:
    name = choice.cluster
    is_source = name == (cluster_of(choice.backup) or choice.options.origin)
    reason = f"The volumes of {name} may have newer data than any backup. This shows how to start it on them."
    cures = [submit("check-cluster", reason, cluster=name)] if is_source else []
    refuse_old_volumes(ClusterHandle(choice.kube, name), *cures)


def _require_own_backups(choice: BackupChoice[FindBackupOptions], parameters: Parameters) -> None:
    """Ask for from-cluster if the new cluster's name has no backups, but other clusters have some."""
    if read_catalog(choice.bucket, choice.cluster, leftovers=False).of(choice.cluster, choice.location.namespace):
        return
    catalog = read_catalog(choice.bucket, leftovers=False)
    sources = list(
        dict.fromkeys(each.cluster for each in catalog.backups if each.namespace == choice.location.namespace)
    )
    if not sources or catalog.unreadable:
        return
    values = {**choice.new_cluster_arguments(), **parameters, "cluster": choice.cluster, "role": None}
    raise BadParameters(
        f"backup=latest refers to {choice.cluster}, which has no backup. Set from-cluster to the cluster that was "
        f"backed up: {join_names(sources)}.",
        advice=[
            submit("restore", f"This restores the newest backup of {source}.", **values | {"from-cluster": source})
            for source in sources[:_MOST_SUGGESTIONS]
        ],
    )


def _choose(choice: BackupChoice[FindBackupOptions], new: NewCluster, parameters: Parameters) -> bool:
    """Choose the backup and the binlogs, and return whether the backup is physical."""
    existing = choice.resource
    if begun := unfinished_backup(existing):
        choice.continue_clone(begun)
    elif existing and choice.backup == "latest":
        choice.backup = request.first_choice(request.current_primary(choice.kube, existing), existing, parameters)
    resolves_latest = choice.backup == "latest"
    source = choice.options.origin, choice.location.namespace
    candidates = [] if is_foreign(choice.backup) else new.candidates(choice.backup, *source)
    physical = [item.name for item in candidates if item.physical]
    choice.plan_recovery(physical, parameters)
    if physical and not choice.recovery:
        if choice.backup == "latest":
            candidates = from_first_intact(choice.bucket, without_one_offs(choice.bucket, candidates))
        if candidates and candidates[0].physical:
            choice.backup = candidates[0].name
    if resolves_latest:
        check_latest(choice, parameters, physical=not (existing or new.needs_dump))
    return choice.backup in physical


def _dump_outputs(choice: BackupChoice[FindBackupOptions], wanted: ClusterRequest, replayed: int) -> FindBackupOutputs:
    """Check that the chosen dump can be loaded into the requested cluster, and return this step's outputs."""
    options, kube, cluster = choice.options, choice.kube, choice.cluster
    found, plan, recovery = choice.found, choice.dump, choice.recovery
    check_tables(plan.tables, options.invisible_key)
    if recovery and (recovery.skipped or recovery.backup.exclude) and not options.accept_missing:
        foresee(recovery, plan, recovery.archive.history.administrator, options.invisible_key, options.accept_missing)
    source = None
    unapplied = []
    handle = ClusterHandle(kube, cluster)
    if not options.like:
        profiles = None if choice.resource else read_profiles(kube, wanted.profile)
        deployment = plain_cluster(plan, cluster, wanted, choice.resource, replay=bool(recovery), profiles=profiles)
    elif choice.resource is not None:
        deployment = resumed_copy(choice.resource, wanted)
    else:
        source = source_for(handle, options.like, found.source, found.name, role=choice.lineage.role)
        deployment = new_copy(plan, cluster, wanted, source, replay=bool(recovery))
    if choice.resource is not None:
        _check_cluster_is_empty(choice)
        resource = choice.resource
        version = options.version or ""  # If this is empty, deploy-cluster keeps the cluster's version.
    else:
        version = _version(kube, plan, options.version)
        given = deployment.overrides or deployment.request.mycnf
        resource = preview_cluster(handle, replace(deployment.request, mycnf=given, version=version), source)
        # This call raises Refused if a profile's settings conflict with the backup.
        new_cluster_settings(plan, "", replay=bool(recovery), copied=resource.mycnf)
        if not options.like:
            unapplied = report_unapplied(cluster, plan.settings, given, resource.mycnf)
        if warning := storage_warning(plan, resource):
            log("warning-given", message=warning)
    log(
        "backup-found",
        backup=found.name,
        place=plan.place,
        tables=len(plan.tables),
        chunks=len(plan.chunks),
        server_version=plan.instance.server_version,
    )
    cloning = options.clone == "always"
    if options.clone == "auto":
        cloning = is_worth_cloning(plan, replayed) or has_extensions(plan) or may_have_lenient_table(plan)
    if deployment.warning:
        log("warning-given", message=deployment.warning)
    can_start_alone = choice.resource is None or choice.resource.server_count == 1
    return FindBackupOutputs(
        found=found.name,
        version=version,
        servers=1 if cloning and can_start_alone else deployment.request.servers,
        final_servers=deployment.request.servers,
        mycnf=deployment.request.mycnf,
        routers=deployment.request.routers,
        storage=_volume_size(deployment.request, resource),
        overrides=deployment.overrides,
        not_copied=", ".join([*deployment.not_copied, *unapplied]),
        size=describe_size(resource),
    )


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
    existing = kube.find_cluster(cluster)
    handle = ClusterHandle(kube, cluster)
    resource = existing or preview_cluster(handle, wanted, source)
    if existing:
        servers = existing.server_count
        if recovery and "initDB" not in existing.spec:
            wait_for_servers(handle.with_credentials(root_credentials(kube, existing)))
    elif source:
        lacks = list(spec_for(source, cluster)[1])
    else:
        with suppress(BadParameters):  # The stored spec is only used for a warning, so ignore a damaged one.
            stored = SourceSpec.parse(backup.manifest.cluster_spec, name)
            lacks = [*lacking(stored, resource), *stored.omitted]
    if lacks:
        advice = "Add those that you need after the restore" if source else "Set like=backup to copy the source's spec"
        log("warning-given", message=f"{cluster} will lack these parts of its source: {', '.join(lacks)}. {advice}.")
    if not (existing or source):
        lacks += report_unapplied(cluster, backup.manifest.settings, wanted.mycnf, resource.mycnf)
    log("backup-found", backup=name, place=backup.source.place, server_version=backup.manifest.server_version)
    return FindBackupOutputs(
        found=name,
        version="",
        servers=servers,
        final_servers=wanted.servers,
        routers=wanted.routers,
        storage=_volume_size(wanted, resource),
        not_copied=", ".join(lacks),
        kind=PHYSICAL,
        size=describe_size(resource),
    )


def _volume_size(request: ClusterRequest, resource: Cluster) -> str:
    if request.overrides_storage:
        return request.storage
    # deploy-cluster takes any size as given, so the default would override that of a profile.
    return size_in_spec(resource) or request.storage


def _version(kube: Kube, plan: RestorePlan, requested: str | None) -> str:
    """Return the MySQL version for a new cluster, or "" if no operator can run that of the backup."""
    own = version_for(plan.instance.server_version, plan.cluster_spec)
    requested = resolve_version(kube, requested or "", own)
    if requested and is_older(requested, plan):
        raise Refused(
            f"The backup is from MySQL {plan.instance.server_version}, but version={requested} is older and may not be "
            "able to load it. Nothing was changed. Omit `version` to use the backup's version."
        )
    return requested or own


def _check_cluster_is_empty(choice: BackupChoice[FindBackupOptions]) -> None:
    """Raise Refused if the cluster contains data.

    The check is skipped if the cluster has no primary yet, because deploy-cluster waits for one.
    """
    kube, cluster = choice.kube, choice.cluster
    resource = kube.cluster(cluster)
    if choice.recovery and not choice.is_read_only and resource.is_initialized:
        # A server that restarted during an earlier binlog replay cannot rejoin the group by itself.
        # Make restarted servers rejoin the group now, or deploy-cluster would time out while it waits for them.
        wait_for_servers(ClusterHandle(kube, cluster, root_credentials(kube, resource)))
    if target := request.current_primary(kube, resource):
        if choice.recovery and begun_backup(target):
            return
        with target.session() as connection:
            check_empty(connection, choice.dump, choice.options.invisible_key)
