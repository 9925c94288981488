"""The WorkflowTemplate shared by the CronWorkflows for backup, verification and pruning."""

from hera.workflows import WorkflowTemplate

from steps.runbooks.start_for_clusters.step import start_for_clusters
from workflows.building.containers import container
from workflows.building.scheduled import schedule_template


def build() -> WorkflowTemplate:
    with schedule_template(
        "start-for-clusters",
        start_for_clusters,
        title="Start for clusters",
        summary="Starts a run for every cluster that has opted in.",
    ) as template:
        container(start_for_clusters, timeout="10m", s3=True)
    return template
