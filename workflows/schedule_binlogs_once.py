"""The WorkflowTemplate that the `schedule-binlogs` CronWorkflow runs."""

from __future__ import annotations

from hera.workflows import WorkflowTemplate

from steps.runbooks.schedule_binlogs.step import schedule_binlogs
from workflows.building import metrics
from workflows.building.containers import container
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
        container(schedule_binlogs, retry_when=None, s3=True, s3_needed=False, size=READING, evictable=True)
    return template
