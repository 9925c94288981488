"""Runs a nightly backup of every cluster that has opted in."""

from hera.workflows import CronWorkflow

from steps.backups.status.max_age import BACKUP_DUE_HOURS, BACKUP_SCHEDULE
from workflows.building.scheduled import for_clusters


def build() -> CronWorkflow:
    return for_clusters(
        BACKUP_SCHEDULE,
        template="backup",
        schedule="30 1 * * *",
        max_age_hours=BACKUP_DUE_HOURS,
        title="Nightly backup",
        description="Starts a backup of every cluster labelled `tiphys.dev/backups: on`.",
    )
