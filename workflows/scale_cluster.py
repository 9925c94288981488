"""The scale-cluster template, which changes the number of servers and Routers of a cluster."""

from __future__ import annotations

from hera.workflows import Steps, WorkflowTemplate

from steps.orchestration.rollback.step import drill_undo
from steps.runbooks.scale_cluster.step import scale_cluster
from workflows.building.containers import call, container
from workflows.building.overrides import AFTER_FAILURE
from workflows.building.pack import runbook, workflow_parameters

DESCRIPTION = """\
Changes the number of servers and Routers of a cluster, one server at a time. If the primary is to be removed, another
member becomes the primary first, which stops writes for about half a second.

The run holds the cluster lock. It is refused if it would break the quorum, or while a drill or another runbook is
active. `dry-run` only shows the plan.
"""


def build() -> WorkflowTemplate:
    """Return the `scale-cluster` template. Its exit handler releases the cluster lock after a failure."""
    with runbook(
        "scale-cluster",
        title="Scale cluster",
        summary="Adds or removes servers and Routers, one at a time.",
        description=DESCRIPTION,
        parameters=workflow_parameters([scale_cluster]),
        on_exit="afterwards",
    ) as template:
        container(scale_cluster)
        undo = container(drill_undo, timeout="5m")
        with Steps(name="afterwards"):
            # Skip cleaning up the test-write table `tiphys.ledger`, because scaling does not write to it.
            # Cleaning up `tiphys.ledger` would also mean waiting for a primary.
            call(drill_undo, undo, when=AFTER_FAILURE, values={"keep-ledger": "true"})
    return template
