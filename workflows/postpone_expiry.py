"""Keeps a temporary cluster for longer."""

from hera.workflows import WorkflowTemplate

from steps.runbooks.postpone_expiry.step import postpone_expiry
from workflows.building.containers import container
from workflows.building.pack import runbook, workflow_parameters

DESCRIPTION = """\
Postpones the deletion of a cluster that was created with `ttl`. It does not wait for other runs, and the cluster does
not have to be healthy. It never creates a cluster, and fails if this one has already been deleted.
"""


def build() -> WorkflowTemplate:
    with runbook(
        "postpone-expiry",
        title="Postpone an expiry",
        summary="Keeps a temporary cluster for longer.",
        description=DESCRIPTION,
        parameters=workflow_parameters([postpone_expiry]),
    ) as template:
        container(postpone_expiry)
    return template
