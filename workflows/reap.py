"""Cleans up after runs that could not do it themselves: Terminate skips exit handlers, and pods get lost."""

from __future__ import annotations

from hera.workflows import CronWorkflow
from hera.workflows.models import WorkflowTemplateRef


def build() -> CronWorkflow:
    """Return the CronWorkflow: every five minutes, never two at once."""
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
            "workflows.argoproj.io/description": "Cleans up after runs that could not do it themselves, and removes "
            "old scratch clusters.",
        },
    )
