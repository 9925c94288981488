"""Keeps the join guard running for one cluster."""

from hera.workflows import WorkflowTemplate

from steps.runbooks.guard_joins.step import guard_joins
from workflows.building.containers import container
from workflows.building.pack import runbook, workflow_parameters

DESCRIPTION = """\
Works around a MySQL bug that makes a joining member apply a transaction twice. It runs for as long as the cluster has
the label `tiphys.dev/join-guard: "on"`. A schedule starts it for each such cluster.
"""


def build() -> WorkflowTemplate:
    with runbook(
        "guard-joins",
        title="Guard joins",
        summary="Protects the members that the operator rejoins.",
        description=DESCRIPTION,
        parameters=workflow_parameters([guard_joins]),
        internal=True,
    ) as template:
        container(guard_joins, evictable=True)
    return template
