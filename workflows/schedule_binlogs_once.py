"""The WorkflowTemplate that the `schedule-binlogs` CronWorkflow runs."""

from hera.workflows import WorkflowTemplate
from hera.workflows.models import Backoff, IntOrString, RetryStrategy

from steps.runbooks.schedule_binlogs.step import schedule_binlogs
from workflows.building import metrics
from workflows.building.containers import ONLY_TEMPORARY, container
from workflows.building.scheduled import schedule_template
from workflows.building.sizes import READING


def build() -> WorkflowTemplate:
    with schedule_template(
        "schedule-binlogs-once",
        schedule_binlogs,
        title="Schedule binlog archives once",
        summary="Starts or replaces archivers and join guards.",
    ) as template:
        template.metrics = metrics.of_schedule("schedule-binlogs")
        step = container(schedule_binlogs, retry_when=None, s3=True, s3_needed=False, size=READING, evictable=True)
        # With more retries, a failing run would last until the next one is due.
        step.retry_strategy = RetryStrategy(
            limit=IntOrString(root="1"), expression=ONLY_TEMPORARY, backoff=Backoff(duration="10s")
        )
    return template
