"""Restarts the servers of a cluster one at a time."""

from hera.workflows import WorkflowTemplate

from steps.runbooks.rolling_restart.step import rolling_restart
from workflows.building.containers import container
from workflows.building.pack import runbook, workflow_parameters
from workflows.building.sizes import MEASURING

DESCRIPTION = """\
Restarts the servers of a cluster one at a time, starting with the secondaries. Another member then becomes the primary,
which pauses writes until open transactions have ended, and the old primary restarts last. Each server must be ONLINE
and have caught up before the next one restarts.

The run stops if a member does not rejoin in time, if quorum would be at risk, or if a disruption budget blocks an
eviction. The other servers keep running. To restart only the remaining servers, run it again with `since`. `dry-run`
shows the order.

In a cluster of one or two servers, a restart needs `allow-outage`.
"""


def build() -> WorkflowTemplate:
    with runbook(
        "rolling-restart",
        title="Rolling restart",
        summary="Restarts every server, one at a time.",
        description=DESCRIPTION,
        parameters=workflow_parameters([rolling_restart]),
    ) as template:
        container(rolling_restart, size=MEASURING)
    return template
