"""Restarts every server of a cluster, one after another."""

from __future__ import annotations

from hera.workflows import Steps, WorkflowTemplate

from steps.rolling_restart.step import rolling_restart
from steps.undo.step import drill_undo
from workflows.pack import call, container, runbook, workflow_parameters
from workflows.sizes import MEASURING

DESCRIPTION = """\
Restarts every server of a cluster, one after another: secondaries first. Then another member becomes the primary, which
stops writes for less than a second, and the old primary restarts last. Each server must be ONLINE and have caught up
before the next one restarts.

The run stops if a member does not come back in time, if the quorum would be at risk, or if a disruption budget blocks a
pod. The other servers keep working. To restart only the rest, run it again with `since`. `dry-run` shows the order.

In a cluster of one or two servers, a restart needs `allow-outage`.
"""


def build() -> WorkflowTemplate:
    """Return the template; its exit handler releases the cluster's lock."""
    with runbook(
        "rolling-restart",
        title="Rolling restart",
        summary="Restarts every server, one after another.",
        description=DESCRIPTION,
        parameters=workflow_parameters([rolling_restart]),
        on_exit="afterwards",
    ) as template:
        container(rolling_restart, size=MEASURING)
        undo = container(drill_undo, timeout="5m")
        with Steps(name="afterwards"):
            call(drill_undo, undo, values={"keep-ledger": "false"})
    return template
