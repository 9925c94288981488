"""Keeps an archiver running for every cluster that has opted in."""

from hera.workflows import CronWorkflow
from hera.workflows.models import TTLStrategy

from steps.cluster.model.labels import BINLOGS_LABEL
from steps.cluster.model.policy.declaration import JOIN_GUARD
from steps.orchestration.schedules.idle import IDLE_LABEL, SCHEDULE
from workflows.building.scheduled import cron_workflow

# In Argo Workflows 4.1, `cronworkflow.labels` has a single key, `json`, which holds the labels as bytes.
# For how Argo builds `cronworkflow.labels`, see `expressionEnv` (workflow/cron) and `removeConflicts` (util/expand).
_LABELS = "fromJSON(sprig.toString(cronworkflow.labels.json))"
UNLESS_IDLE = (
    f"{{{{= {_LABELS}['{IDLE_LABEL}'] != 'true' || cronworkflow.lastScheduledTime == nil "
    "|| (now() - cronworkflow.lastScheduledTime).Seconds() >= 1800 }}"
)


def build() -> CronWorkflow:
    """Return the CronWorkflow. It runs every minute, or every 30 minutes while it is labelled as idle.

    Do not set `startingDeadlineSeconds`. With it, Argo would treat the minutes skipped while idle as missed runs, and
    would fail to register the schedule after a controller restart (`processNextCronItem` in
    workflow/cron/controller.go).
    """
    return cron_workflow(
        SCHEDULE,
        template="schedule-binlogs-once",
        schedule="* * * * *",
        title="Schedule binlog archives",
        description=f"Keeps an archiver running for every cluster labelled `{BINLOGS_LABEL}: on`.",
        when=UNLESS_IDLE,
        concurrency_policy="Allow",  # See steps.orchestration.schedules.overlap.
        active_deadline_seconds=300,
        successful_jobs_history_limit=1,
        failed_jobs_history_limit=1,
        pod_gc=None,  # The findings about archives and mirrors refer to the log of the last run.
        ttl_strategy=TTLStrategy(seconds_after_completion=86400),
        annotations={"tiphys.dev/cluster-selector": f"{BINLOGS_LABEL} in (on,true,yes)|{JOIN_GUARD} in (on,true,yes)"},
    )
