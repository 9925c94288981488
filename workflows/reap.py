"""Cleans up after runs that missed their exit handler, such as terminated runs and runs that lost their pod."""

from __future__ import annotations

from hera.workflows import CronWorkflow
from hera.workflows.models import WorkflowTemplateRef


def build() -> CronWorkflow:
    """Return the CronWorkflow, which runs every five minutes without overlapping."""
    return CronWorkflow(
        name="reap",
        schedules=["*/5 * * * *"],
        timezone="UTC",
        concurrency_policy="Forbid",
        starting_deadline_seconds=120,
        successful_jobs_history_limit=1,
        failed_jobs_history_limit=3,
        workflow_template_ref=WorkflowTemplateRef(name="reap-once"),
        labels={"app.kubernetes.io/part-of": "tiphys"},
        annotations={
            "workflows.argoproj.io/title": "Reap",
            "workflows.argoproj.io/description": "Cleans up after interrupted runs, and sends notifications.",
        },
    )
