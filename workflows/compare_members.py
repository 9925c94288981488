"""Compares the tables of a cluster's members."""

from hera.workflows import WorkflowTemplate

from steps.runbooks.compare_members.step import compare_members
from workflows.building.containers import container
from workflows.building.pack import runbook, workflow_parameters

DESCRIPTION = """\
Compares the definitions and rows of all tables on all members, at the same GTID set. Clients can read and write during
the comparison.

The run fails if the members differ, and names the tables, the keys and the member in the minority. It also fails if a
member could not be compared. To run it every week, add the label `tiphys.dev/compare-members: on` to the cluster.
"""


def build() -> WorkflowTemplate:
    with runbook(
        "compare-members",
        title="Compare members",
        summary="Checks that all members have the same data.",
        description=DESCRIPTION,
        parameters=workflow_parameters([compare_members]),
    ) as template:
        container(compare_members, s3=True, s3_needed=False, optional_reports=True, backup_key=True)
    return template
