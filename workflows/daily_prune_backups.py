"""Prunes backups daily for every cluster that has opted in."""

from hera.workflows import CronWorkflow

from workflows.building.scheduled import for_clusters


def build() -> CronWorkflow:
    return for_clusters(
        "daily-prune-backups",
        template="prune-backups",
        schedule="30 7 * * *",
        max_age_hours=0,
        title="Daily prune",
        description="Prunes the backups of every cluster labelled `tiphys.dev/backups: on`.",
    )
