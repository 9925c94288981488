"""The scale-cluster template, which changes the number of servers and Routers of a cluster."""

from __future__ import annotations

from hera.workflows import WorkflowTemplate

from steps.runbooks.scale_cluster.step import scale_cluster
from workflows.building.containers import container
from workflows.building.pack import runbook, workflow_parameters

DESCRIPTION = """\
Changes the number of servers and Routers of a cluster, one server at a time. If the primary is to be removed, another
member becomes the primary first, which stops writes for about half a second.

If an earlier run ended before a new server got the members' settings, this run copies them, even without counts.

The run holds the cluster lock. It is refused if it would break the quorum, or while a drill or another runbook is
active. `dry-run` only shows the plan.
"""


def build() -> WorkflowTemplate:
    with runbook(
        "scale-cluster",
        title="Scale cluster",
        summary="Adds or removes servers and Routers, one at a time.",
        description=DESCRIPTION,
        parameters=workflow_parameters([scale_cluster]),
    ) as template:
        container(scale_cluster)
    return template
