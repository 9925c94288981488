"""Checks every cluster in the namespace each hour.

The schedule cannot run `check-cluster`, which requires a `cluster` parameter. Instead, it runs a step that lists the
clusters.
"""

from __future__ import annotations

from hera.workflows import CronWorkflow
from hera.workflows.models import WorkflowTemplateRef


def build() -> CronWorkflow:
    """Return the CronWorkflow, which runs hourly without overlapping."""
    return CronWorkflow(
        name="check-all-clusters",
        schedules=["17 * * * *"],
        timezone="UTC",
        concurrency_policy="Forbid",
        starting_deadline_seconds=600,
        successful_jobs_history_limit=3,
        failed_jobs_history_limit=5,
        workflow_template_ref=WorkflowTemplateRef(name="check-all-clusters-once"),
        labels={"app.kubernetes.io/part-of": "tiphys"},
        annotations={
            "workflows.argoproj.io/title": "Check all clusters",
            "workflows.argoproj.io/description": "Checks every cluster and fails on critical findings.",
        },
    )
