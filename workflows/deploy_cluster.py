"""Creates or updates a cluster, and tests that it works."""

from hera.workflows import WorkflowTemplate

from steps.runbooks.deploy_cluster.step import deploy_cluster
from workflows.building.containers import container
from workflows.building.pack import runbook, workflow_parameters

DESCRIPTION = """\
Creates a MySQL InnoDB Cluster, or adds servers, adds Routers or changes labels on an existing one. The run succeeds
when all members are ONLINE, all Routers are ready, and every member has received a test write through a Router.

A new cluster has scheduled backups if there is a bucket, and forbids drills. For production, set `profile=production`,
or `environment=production` and `memory`. That adds approvals and the binlog archive, and derives the buffer pool, the
redo log and the caches from the memory. `dry-run` shows the InnoDBCluster without creating it.

With `ttl`, a new cluster is temporary: it has no scheduled backups, and `reap` deletes it after that time.

You can run it again at any time. Omitted counts keep the cluster's size. It never removes servers or Routers; use
*Scale cluster* for that.

If volumes of an earlier cluster with this name exist, their data is reused. If one volume has transactions that the
others lack, those are copied first. If several volumes have such transactions, nothing starts until you choose one.
Such a cluster gets the version, spec and labels of its newest backup. If it has no backup, you must set `version`.
"""


def build() -> WorkflowTemplate:
    """Return the `deploy-cluster` template.

    The frame adds `queue`, `wait-for-repairs` and `wait-for-slot` before the step. On a protected cluster, the step
    only plans, and the frame adds `approval`, which repeats it. It sends a notification after a failure.
    """
    with runbook(
        "deploy-cluster",
        title="Deploy cluster",
        summary="Creates a cluster, or changes an existing one.",
        description=DESCRIPTION,
        parameters=workflow_parameters([deploy_cluster]),
    ) as template:
        container(deploy_cluster, s3=True, s3_needed=False, backup_key=True)
    return template
