"""Collects the evidence of a failure and reports its likely cause."""

from hera.workflows import Steps, WorkflowTemplate
from hera.workflows.models import LifecycleHook

from steps.runbooks.auto_repair.step import start_auto_repair
from steps.runbooks.incident_report.step import incident_report
from workflows.building.containers import call, container, with_artifact_folder
from workflows.building.pack import runbook, workflow_parameters
from workflows.building.sizes import READING

DESCRIPTION = """\
Collects the evidence of a failure before it disappears, without changing anything:

- the logs of the servers and Routers, including those of previous containers, and the operator's log
- exit codes, OOM kills, Events and node conditions
- each member's view of the group and its GTID set

The report shows the likely cause, a timeline, the current health and what could not be collected. `report.tar.gz`
holds the files for a support case. Secrets are removed from both. The run does not wait for other runs, and it
succeeds even if the cluster is down.
"""
WANTS_REPAIR = "workflow.status == 'Succeeded' && (workflow.outputs?.parameters?.['auto-repair'] ?? '') != ''"


def build() -> WorkflowTemplate:
    with runbook(
        "incident-report",
        title="Incident report",
        summary="Collects evidence of a failure and names its cause.",
        description=DESCRIPTION,
        parameters=workflow_parameters([incident_report]),
    ) as template:
        with_artifact_folder(
            container(
                incident_report,
                timeout="10m",
                size=READING,
                s3=True,
                s3_needed=False,
                optional_reports=True,
                backup_key=True,
            )
        )
        start = container(start_auto_repair, timeout="2m")
        start.service_account_name = "tiphys-alerts"
        with Steps(name="after-report") as hook:
            call(start_auto_repair, start)
        template.hooks = {"auto-repair": LifecycleHook(template=hook.name, expression=WANTS_REPAIR)}
    return template
