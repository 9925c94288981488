"""Checks a cluster and says what is wrong."""

from __future__ import annotations

from hera.workflows import WorkflowTemplate

from steps.check_cluster.step import check_cluster
from workflows.pack import container, runbook, workflow_parameters

DESCRIPTION = """\
Checks a cluster, and changes nothing: quorum, primary and lag; transactions that only one member has; the operator's
status and the Routers; tables without a primary key and unfinished restores; settings, connections, certificates,
clocks, disks, nodes and versions; changes that an earlier run left behind; and, if the cluster has scheduled backups,
the age of the newest backup and of its verification; and the lag and gaps of its binlog archive.

Each finding says what it means and what to do. The run fails if something is critical; `fail-on` changes that.
"""


def build() -> WorkflowTemplate:
    """Return the template."""
    with runbook(
        "check-cluster",
        title="Check cluster",
        summary="Checks a cluster and says what is wrong.",
        description=DESCRIPTION,
        parameters=workflow_parameters([check_cluster]),
        # It only reads, so it may run during a drill or a backup.
        mutex=None,
    ) as template:
        container(check_cluster, timeout="5m", s3=True, s3_needed=False)
    return template
