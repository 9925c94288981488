"""Restores a backup from S3 into an existing cluster or a new one."""

from __future__ import annotations

from hera.workflows import Steps, WorkflowTemplate

from steps.deploy_cluster.step import deploy_cluster
from steps.restore.find_backup import find_backup
from steps.restore.step import restore
from workflows.forms import grouped
from workflows.pack import call, container, runbook, workflow_parameters
from workflows.sizes import MOVING, READING

DESCRIPTION = """\
Restores a backup from S3 into an empty cluster, or into a new one (`create`). Or restores some schemas and tables of it
into a cluster in use. A whole backup also brings back accounts that are missing.

Nothing is overwritten: if a table exists, the restore is refused. With `replace`, tables are loaded into staging
schemas and then swapped in atomically; the old ones move to schemas named `SCHEMA__before_ID`. All files and row counts
are checked. If a restore is interrupted, run it again to continue.

With `until`, `until-gtid`, `before-gtid` or `skip-gtid`, it replays the cluster's binlog archive on top of the backup.

It can also read dumps of MySQL Shell and of Oracle's operator (MySQLBackup) in a folder below `backups/`.
"""

CREATE = "{{workflow.parameters.create}} == true"


def build() -> WorkflowTemplate:
    """Return the template: with `create`, it reads the backup's version and settings and deploys the cluster first."""
    with runbook(
        "restore",
        title="Restore a backup",
        summary="Restores a backup, or some tables of it.",
        description=DESCRIPTION,
        parameters=grouped(
            [each for each in workflow_parameters([restore, find_backup, deploy_cluster]) if each.name != "grow-to"],
            {
                "Point in time": ["until", "until-gtid", "before-gtid", "skip-gtid"],
                "New cluster": [each.name for each in deploy_cluster.parameters if each.name != "cluster"] + ["clone"],
            },
        ),
    ) as template:
        finding = container(find_backup, s3=True, backup_key=True, size=READING)  # it may analyze the binlog archive
        deploying = container(deploy_cluster)
        restoring = container(restore, s3=True, backup_key=True, size=MOVING)
        restoring.name = "restore-backup"
        with Steps(name="restore"):
            call(find_backup, finding, when=CREATE)
            chosen = ("version", "servers", "mycnf")
            found = {name: f"{{{{steps.find-backup.outputs.parameters.{name}}}}}" for name in chosen}
            call(deploy_cluster, deploying, when=CREATE, values=found)
            call(restore, restoring, values={"grow-to": "{{workflow.parameters.servers}}"})
    return template
