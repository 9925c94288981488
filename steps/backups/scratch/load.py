"""Restores a backup into a scratch cluster."""

from contextlib import closing

from steps.backups.catalog.leases import read_lease
from steps.backups.catalog.model import Backup
from steps.backups.dump_format.metadata import RestorePlan
from steps.backups.dump_format.source import Source
from steps.backups.key_policy import accepted
from steps.backups.loading.rows import Target
from steps.backups.physical.seeding.choice import open_backup
from steps.backups.physical.seeding.requirements import added_settings, required_settings, version_problems
from steps.backups.physical.seeding.seed import NotStarted, seed
from steps.backups.restoring.cloning import grow
from steps.backups.restoring.load import restore_from
from steps.backups.restoring.primary import find_primary
from steps.backups.restoring.stranded_servers import wait_for_servers
from steps.backups.scratch.cluster import new_scratch, scratch_name, start_scratch, stop_events
from steps.backups.scratch.records import VerificationRequest, now
from steps.clients.kube.api import Object
from steps.clients.mysql.connection import SERVER_PORT, session
from steps.clients.mysql.option_file import settings_of
from steps.cluster.model.client import Kube
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.releases import version_for
from steps.cluster.state.restores.recovery import read_recovery
from steps.core.errors import StepError, TimedOut
from steps.core.registry import find_step


def scratch_request(cluster: ClusterHandle, workflow: str, backup: Backup, source: Source) -> VerificationRequest:
    """Return the request for a scratch server on which a runbook recovers part of a live cluster."""
    return VerificationRequest(
        workflow,
        cluster.namespace,
        cluster.name,
        backup.name,
        source.place,
        "full",
        now(),
        server_version=backup.server_version,
        method=backup.method,
        scratch=scratch_name(cluster.name, workflow),
    )


def clone_scratch(kube: Kube, order: VerificationRequest, workflow: str) -> None:
    """Create the scratch cluster from a physical backup, or continue an earlier attempt."""
    bucket = order.location.open(16)
    with closing(bucket), read_lease(bucket, order.backup, order.run, lingers=True, required=False):
        backup = open_backup(bucket, order.backup)

        def build() -> tuple[Object, Object]:
            resource, secret = new_scratch(kube, order, workflow)
            spec, manifest = resource["spec"], backup.manifest
            # Match the MySQL version and settings to the backup, because the source cluster may have been reconfigured.
            if version_problems(manifest.server_version, spec.get("version", "")):
                spec["version"] = version_for(manifest.server_version, manifest.cluster_spec)
            mycnf = spec.get("mycnf", "")
            settings = added_settings(manifest, settings_of(mycnf)) | required_settings(manifest)
            spec["mycnf"] = "\n".join([mycnf, "[mysqld]", *map("=".join, settings.items()), ""]).lstrip()
            return resource, secret

        seed(kube, backup, order.scratch, build, order.timeout_seconds)
    handle = ClusterHandle(kube, order.scratch)
    primary = find_primary(handle)
    if order.servers > 1:
        try:
            grow(handle, primary, order.servers)
        except TimedOut as error:  # The backup is not at fault, because the first server started from its data.
            raise NotStarted(str(error)) from error
        for address in find_primary(handle).others:
            with session(address, SERVER_PORT, primary.credentials) as connection:
                stop_events(connection)


def provide_server(
    kube: Kube, order: VerificationRequest, workflow: str = "", part: tuple[Source, RestorePlan] | None = None
) -> int:
    """Restore the backup into a scratch cluster, and return the number of rows loaded. A retry resumes the restore.

    Args:
        workflow: The run that owns the scratch cluster. Pass an empty string if an earlier step started the cluster.
        part: The tables to load, or None to load the whole backup. A physical backup is always restored whole.
    """
    if order.is_physical:
        clone_scratch(kube, order, workflow or order.run)
        return 0
    handle = ClusterHandle(kube, order.scratch)
    if workflow:
        found = kube.find_cluster(order.scratch)
        if found and found.is_initialized:
            # Bring back any server that restarted during a binlog replay, because it does not become ONLINE by itself.
            wait_for_servers(handle.with_credentials(root_credentials(kube, found)))
        start_scratch(kube, order, workflow)
    if part is None:
        return run_restore_step(order, kube.namespace)
    return load_part(find_primary(handle), *part, order.backup, order.run)


def load_part(scratch: Target, source: Source, plan: RestorePlan, backup: str, run: str) -> int:
    """Load the tables in `plan` and return the number of rows. Do nothing if a binlog replay has already started."""
    with scratch.session() as connection:
        if read_recovery(connection):
            return 0
    loaded = restore_from(source, scratch, name=backup, only=[], plan=plan, workflow=run)
    if loaded.missing_objects:
        raise StepError(
            f"The scratch server rejected part of {backup}: {loaded.missing_objects}. The log has the reasons. Set "
            "`backup` to a different backup."
        )
    return loaded.rows


def run_restore_step(order: VerificationRequest, namespace: str) -> int:
    """Run the `restore` step with the options that a user would pass, and return the number of rows."""
    options = [f"--namespace={namespace}", f"--cluster={order.scratch}", f"--backup={order.backup}"]
    options += [f"--parallel={order.parallel}", f"--accept={accepted()}"]
    # The events keep their status for the comparison. A scratch cluster's scheduler is off.
    options += ["--role=copy", "--keep-events-disabled=false"]
    options += [f"--{name}={value}" for name, value in order.location.parameters.items()]
    if order.keyless:
        # Add an invisible primary key to tables that have no key, or Group Replication would reject their rows.
        options.append("--invisible-key=true")
    restore = find_step("restore")
    with restore.make_context("restore", options) as context:
        restored = restore.call(**context.params)
    return int(restored.rows)
