"""The WorkflowTemplate that the `reap` CronWorkflow runs."""

from hera.workflows import WorkflowTemplate

from steps.core.runbook import declarations
from steps.runbooks.reap.step import reap
from workflows.building.containers import container
from workflows.building.scheduled import schedule_template
from workflows.building.sizes import READING


def step_seconds() -> int:
    """Return the step's time limit, which allows for the slowest rollback and for the other cleanups."""
    return 300 + max(each.rollback_seconds for each in declarations().values())


def build() -> WorkflowTemplate:
    seconds = step_seconds()
    with schedule_template(
        "reap-once",
        reap,
        title="Reap once",
        summary="Cleans up after interrupted runs.",
    ) as template:
        # `reap` needs the dump in S3 to finish the table swap of a terminated `recover-table` run.
        container(reap, timeout=f"{seconds}s", s3=True, s3_needed=False, backup_key=True, size=READING, evictable=True)
    return template
