"""Builders for CronWorkflows and their templates.

Each CronWorkflow refers to a WorkflowTemplate, because a controller with `templateReferencing: Strict` rejects inline
templates. The CronWorkflows have no `cluster` parameter. Instead, a step lists the clusters that have opted in.
"""

from typing import Any

from hera.workflows import CronWorkflow, Parameter, WorkflowTemplate
from hera.workflows.models import PodGC, WorkflowTemplateRef

from steps.core.declare import StepCommand
from steps.core.runbook import Declaration
from steps.runbooks.start_for_clusters.step import start_for_clusters
from workflows.building import metrics
from workflows.building.containers import PART_OF
from workflows.building.pack import LINE, TITLE, runbook, workflow_parameters


def schedule_template(
    name: str, command: StepCommand, *, title: str, summary: str, service_account: str = Declaration.account
) -> WorkflowTemplate:
    """Return the template for a CronWorkflow. Add the container for `command` in a `with` block.

    The template uses no mutex, and webhooks cannot start it.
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
        internal=True,
    )
    template.metrics = metrics.of_schedule(name) or None
    return template


def cron_workflow(
    name: str, *, template: str, schedule: str, title: str, description: str, **fields: Any
) -> CronWorkflow:
    """Return a CronWorkflow whose runs do not overlap, unless `fields` has another `concurrency_policy`.

    Argo deletes the pods of a successful run, unless `pod_gc` is None. A run that a person starts from the template
    keeps its pods.

    Args:
        template: Name of the WorkflowTemplate to run.
        schedule: Cron expression, in UTC.
        title: Short title for the Argo UI.
        description: Markdown description for the Argo UI.
        fields: Other fields of the CronWorkflow.
    """
    defaults: dict[str, Any] = {
        "concurrency_policy": "Forbid",
        "successful_jobs_history_limit": 3,
        "failed_jobs_history_limit": 5,
        "pod_gc": PodGC(strategy="OnWorkflowSuccess"),
    }
    return CronWorkflow(
        name=name,
        schedules=[schedule],
        timezone="UTC",
        workflow_template_ref=WorkflowTemplateRef(name=template),
        labels=dict(PART_OF),
        annotations={TITLE: title, LINE: description, **fields.pop("annotations", {})},
        **defaults | fields,
    )


def for_clusters(
    name: str, *, template: str, schedule: str, max_age_hours: int, title: str, description: str
) -> CronWorkflow:
    """Return a CronWorkflow that runs `template` for each cluster that has opted in. See `cron_workflow`.

    The CronWorkflow needs no mutex, because each run that it starts takes its own.

    Args:
        max_age_hours: Fail if the newest usable backup or passed verification is older than this. 0 disables the check.
    """
    values = {"template": template, "max-age-hours": str(max_age_hours)}
    descriptions = {each.name: each.help for each in start_for_clusters.parameters}
    return cron_workflow(
        name,
        template="start-for-clusters",
        schedule=schedule,
        title=title,
        description=description,
        # After a controller outage, start a missed run up to three hours late.
        starting_deadline_seconds=3 * 3600,
        arguments=[Parameter(name=key, value=value, description=descriptions[key]) for key, value in values.items()],
    )
