"""The WorkflowTemplate that the `check-all-clusters` CronWorkflow runs.

One pod checks all clusters, but a workflow node can emit only one series of each metric. To emit one series per
cluster, the exit handler loops over the clusters with a zero-length suspend template, which needs no pod. The loop is
in the exit handler so that it also runs after a failed check, without changing the run's phase or message.
"""

from hera.workflows import Parameter, Step, Steps, Suspend, WorkflowTemplate
from hera.workflows.models import Template

from steps.orchestration.inspection.outputs import KEYS
from steps.runbooks.check_all_clusters.step import check_all_clusters
from workflows.building import metrics
from workflows.building.containers import container
from workflows.building.scheduled import schedule_template

_CLUSTERS = metrics.output("cluster-metrics")


class _SuspendWithMetrics(Suspend):
    """A suspend template that includes its metrics in the rendered manifest.

    Hera 7 accepts metrics on a suspend template but does not render them.
    """

    def _build_template(self) -> Template:
        return super()._build_template().model_copy(update={"metrics": self._build_metrics()})


def build() -> WorkflowTemplate:
    with schedule_template(
        metrics.HOURLY_CHECK,
        check_all_clusters,
        title="Check all clusters once",
        summary="Checks every cluster and fails on critical findings.",
    ) as template:
        container(check_all_clusters, timeout="10m", s3=True, s3_needed=False, optional_reports=True, backup_key=True)
        values = {key: f"{{{{item.{key}}}}}" for key in KEYS}
        values["checked-at"] = f"{{{{={metrics.output('checked-at')}}}}}"
        record = _SuspendWithMetrics(
            name="record-metrics",
            duration="0",
            inputs=[Parameter(name=key) for key in values],
            metrics=metrics.of_checked_cluster(),
        )
        with Steps(name="report-metrics", metrics=metrics.of_hourly_check()) as handler:
            # Default to `[]`. The `cluster-metrics` output is missing if the pod never ran, and empty if it crashed.
            clusters = f"{{{{={_CLUSTERS} == '' ? '[]' : {_CLUSTERS}}}}}"
            Step(name="record-metrics", template=record.name, arguments=values, with_param=clusters)
        template.on_exit = handler.name
    return template
