"""Checks every cluster of the namespace each hour.

A schedule names no cluster, since a target never has a default. So this is not `check-cluster` with a fixed parameter:
its step finds the clusters itself.
"""

from __future__ import annotations

from hera.workflows import CronWorkflow
from hera.workflows.models import WorkflowTemplateRef


def build() -> CronWorkflow:
    """Return the CronWorkflow: every hour, never two at once."""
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
            "workflows.argoproj.io/description": "Checks every cluster; fails if something is critical.",
        },
    )
