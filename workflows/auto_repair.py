"""Starts the cures that a cluster allows, without a person."""

from hera.workflows import WorkflowTemplate

from steps.runbooks.auto_repair.step import auto_repair
from workflows.building.containers import container
from workflows.building.pack import runbook, workflow_parameters
from workflows.building.sizes import READING

DESCRIPTION = """\
Checks a cluster, and starts the advised runbook if it has no risk and the annotation `tiphys.dev/auto-repair` lists it.
It repeats that until the incident is over or needs a person. Incident reports and the hourly check start it.
"""


def build() -> WorkflowTemplate:
    with runbook(
        "auto-repair",
        title="Auto-repair",
        summary="Starts the cures that a cluster allows.",
        description=DESCRIPTION,
        parameters=workflow_parameters([auto_repair]),
        internal=True,
    ) as template:
        container(auto_repair, timeout="2h", size=READING, s3=True, s3_needed=False)
    return template
