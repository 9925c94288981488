"""The resize-storage template, which grows the data volumes of a cluster."""

from __future__ import annotations

from hera.workflows import Steps, WorkflowTemplate

from steps.orchestration.rollback.step import drill_undo
from steps.runbooks.resize_storage.step import resize_storage
from workflows.building.containers import call, container
from workflows.building.overrides import AFTER_FAILURE
from workflows.building.pack import runbook, workflow_parameters

DESCRIPTION = """\
Grows the volume of every server. It also changes the StatefulSet's claim template and the cluster's spec, so that
servers that are added or rebuilt later get the new size. The cluster need not be healthy.

A server is restarted only if its file system cannot grow while it is mounted. If the storage class cannot expand
volumes, the run prints the `rebuild-member` commands that replace them. It refuses to shrink a volume. `dry-run` shows
the plan.
"""


def build() -> WorkflowTemplate:
    """Return the `resize-storage` template. After a failure, its exit handler creates a missing StatefulSet."""
    with runbook(
        "resize-storage",
        title="Resize storage",
        summary="Grows the servers' data volumes.",
        description=DESCRIPTION,
        parameters=workflow_parameters([resize_storage]),
        on_exit="afterwards",
    ) as template:
        container(resize_storage)
        undo = container(drill_undo, timeout="5m")
        with Steps(name="afterwards"):
            # Skip cleaning up the test-write table `tiphys.ledger`, which would need a primary.
            call(drill_undo, undo, when=AFTER_FAILURE, values={"keep-ledger": "true"})
    return template
