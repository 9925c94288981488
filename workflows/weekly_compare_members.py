"""Runs a weekly comparison of the members for every cluster that has opted in."""

from hera.workflows import CronWorkflow

from workflows.building.scheduled import for_clusters


def build() -> CronWorkflow:
    return for_clusters(
        "weekly-compare-members",
        template="compare-members",
        schedule="0 4 * * 6",
        max_age_hours=0,
        title="Weekly comparison",
        description="Compares the members of every cluster labelled `tiphys.dev/compare-members: on`.",
    )
