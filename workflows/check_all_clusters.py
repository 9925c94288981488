"""Checks every cluster in the namespace each hour.

The schedule cannot run `check-cluster`, which requires a `cluster` parameter. Instead, it runs a step that lists the
clusters.
"""

from hera.workflows import CronWorkflow

from workflows.building.scheduled import cron_workflow


def build() -> CronWorkflow:
    """Return the CronWorkflow, which runs hourly without overlapping."""
    return cron_workflow(
        "check-all-clusters",
        template="check-all-clusters-once",
        schedule="17 * * * *",
        title="Check all clusters",
        description="Checks every cluster and fails on critical findings.",
        starting_deadline_seconds=600,
        pod_gc=None,  # Without a bucket, only the log has all warnings of a successful check.
    )
