"""Checks a cluster's health."""

from hera.workflows import WorkflowTemplate

from steps.runbooks.check_cluster.step import check_cluster
from workflows.building.containers import container
from workflows.building.pack import runbook, workflow_parameters

DESCRIPTION = """\
Checks a cluster's health without changing anything. The checks cover:

- quorum, the primary, replication lag, and transactions that only one member has
- the operator's status and the Routers
- tables without a primary key, unfinished restores, and changes that an earlier run left behind
- settings, connections, certificates, clocks, disks, nodes and versions
- the age of the newest backup and of its verification, if the cluster has scheduled backups
- the lag and gaps of the binlog archive

Each finding explains the problem and how to fix it. By default, the run fails on critical findings (see `fail-on`).
"""


def build() -> WorkflowTemplate:
    with runbook(
        "check-cluster",
        title="Check cluster",
        summary="Checks a cluster's health and reports problems.",
        description=DESCRIPTION,
        parameters=workflow_parameters([check_cluster]),
    ) as template:
        container(check_cluster, timeout="5m", s3=True, s3_needed=False, optional_reports=True, backup_key=True)
    return template
