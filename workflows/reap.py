"""Cleans up after runs that missed their exit handler, such as terminated runs and runs that lost their pod."""

from hera.workflows import CronWorkflow

from workflows.building.scheduled import cron_workflow
from workflows.reap_once import step_seconds


def build() -> CronWorkflow:
    """Return the CronWorkflow, which runs every five minutes."""
    return cron_workflow(
        "reap",
        template="reap-once",
        schedule="*/5 * * * *",
        title="Reap",
        description="Cleans up after interrupted runs, sends notifications, and starts per-cluster backups.",
        concurrency_policy="Allow",  # See steps.orchestration.schedules.overlap.
        # The runs whose pods cannot start must not accumulate.
        active_deadline_seconds=step_seconds(),
        starting_deadline_seconds=120,
        successful_jobs_history_limit=1,
        failed_jobs_history_limit=3,
    )
