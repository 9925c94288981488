"""Deletes a cluster with everything that belongs to it, after a last backup."""

from hera.workflows import Steps, WorkflowTemplate

from steps.runbooks.backup.options import DEFAULT_KEEP_DAYS
from steps.runbooks.backup.step import backup
from steps.runbooks.delete_cluster.step import check_deletion, delete_cluster, stop_writes
from workflows.building.containers import call, container, internal_value, output_of
from workflows.building.pack import runbook, workflow_parameters
from workflows.building.sizes import MOVING

DESCRIPTION = """\
Makes a cluster read-only, takes a last backup, which is kept for 30 days, and then deletes the cluster with its
volumes, its Secrets and its permanent runs. Its backups and its binlog archive stay. By default, it only shows its
plan; set `dry-run=false`.

It refuses a production or protected cluster, one that applications still use, and one that a GitOps tool manages. A
webhook can delete only a cluster that was created with `ttl`. Such a cluster gets no last backup. A run that fails or
is stopped makes the cluster writable again. If it has already deleted the InnoDBCluster, the volumes stay until you
run it again.
"""


def build() -> WorkflowTemplate:
    with runbook(
        "delete-cluster",
        title="Delete cluster",
        summary="Deletes a cluster and its volumes, after a last backup.",
        description=DESCRIPTION,
        parameters=workflow_parameters([check_deletion]),
        entrypoint="delete",
    ) as template:
        check = container(check_deletion, s3=True, s3_needed=False)
        last_backup = container(backup, s3=True, s3_needed=False, backup_key=True, size=MOVING)
        read_only = container(stop_writes)
        deletion = container(delete_cluster, s3=True, s3_needed=False)
        proceeds = f"{output_of(check_deletion, 'go')} == true"
        needs_backup = f"{output_of(check_deletion, 'needs-backup')} == true"
        # Back up the whole cluster, whatever its schedule excludes.
        whole = {each.name: each.default or "" for each in backup.parameters if each.name != "cluster"}
        kept = {"keep-days": str(DEFAULT_KEEP_DAYS), "note": "before {{workflow.name}}"}
        # No client needs the primary any more, and only it is known to have the rows that were never logged.
        source = {"server": "primary"}
        with Steps(name="delete"):
            call(check_deletion, check)
            call(stop_writes, read_only, when=f"{proceeds} && {needs_backup}")
            call(backup, last_backup, when=f"{proceeds} && {needs_backup}", values=whole | kept | source)
            call(delete_cluster, deletion, when=proceeds, values={"backup": internal_value("backup")})
    return template
