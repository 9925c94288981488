"""CronWorkflows and their templates.

A CronWorkflow only refers to a WorkflowTemplate, because a controller with `templateReferencing: Strict` runs nothing
else. It names no cluster, so its step finds those that have opted in.
"""

from __future__ import annotations

from hera.workflows import CronWorkflow, Parameter, WorkflowTemplate
from hera.workflows.models import WorkflowTemplateRef

from steps.declare import StepCommand
from steps.schedules.start_for_clusters import start_for_clusters
from workflows.pack import runbook, workflow_parameters


def schedule_template(
    name: str, command: StepCommand, *, title: str, summary: str, service_account: str
) -> WorkflowTemplate:
    """Return an open template for a CronWorkflow; add the container of `command` in a `with` block.

    It holds no lock, and no webhook may start it.
    """
    template = runbook(
        name,
        title=title,
        summary=summary,
        description=f"{summary} A CronWorkflow starts it.",
        parameters=workflow_parameters([command]),
        entrypoint=command.name,
        mutex=None,
        limited=False,
        service_account=service_account,
    )
    template.labels = {**(template.labels or {}), "tiphys.dev/internal": "true"}
    return template


def for_clusters(
    name: str, *, template: str, schedule: str, max_age_hours: int, title: str, description: str
) -> CronWorkflow:
    """Return a CronWorkflow that starts a template's run for each cluster that has opted in.

    It holds no lock: the runs that it starts do, each its own.

    Args:
        name: of the CronWorkflow.
        template: to run.
        schedule: minute, hour, day, month, weekday, in UTC.
        max_age_hours: fail where the newest good backup (or proof) is older; 0 does not look.
        title: short, for the Argo UI.
        description: Markdown, for the Argo UI.
    """
    values = {"template": template, "max-age-hours": str(max_age_hours)}
    descriptions = {each.name: each.help for each in start_for_clusters.parameters}
    return CronWorkflow(
        name=name,
        schedules=[schedule],
        timezone="UTC",
        concurrency_policy="Forbid",
        # A controller that was down for so long still starts it: the runs' names keep it to one a day.
        starting_deadline_seconds=3 * 3600,
        successful_jobs_history_limit=3,
        failed_jobs_history_limit=5,
        workflow_template_ref=WorkflowTemplateRef(name="start-for-clusters"),
        arguments=[Parameter(name=key, value=value, description=descriptions[key]) for key, value in values.items()],
        labels={"app.kubernetes.io/part-of": "tiphys"},
        annotations={"workflows.argoproj.io/title": title, "workflows.argoproj.io/description": description},
    )
