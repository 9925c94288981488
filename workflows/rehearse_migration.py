"""Measures a schema change on a restored copy, before it runs on the live cluster."""

from hera.workflows import Steps, WorkflowTemplate

from steps.backups.scratch.cluster import verify_remove
from steps.runbooks.rehearse_migration.step import rehearse_migration
from workflows.building.containers import call, container, with_artifact_folder
from workflows.building.overrides import AFTER_FAILURE
from workflows.building.pack import runbook, workflow_parameters
from workflows.building.sizes import MOVING

DESCRIPTION = """\
Restores the newest backup into a scratch cluster, and runs `sql` or your own `template` there, while test clients write
to the tables that it locks. The live cluster is not changed, and the scratch cluster is always deleted.

For each statement, the report has the algorithm that MySQL used, the duration, the longest wait of a writer and the
extra disk space. It also says how the copy differs from the live cluster. The verdict is FAIL if the migration fails,
or if a writer waits for longer than `max-write-downtime-seconds`. The report is HTML, JSON and JUnit XML.
"""


def build() -> WorkflowTemplate:
    with runbook(
        "rehearse-migration",
        title="Rehearse a migration",
        summary="Measures a schema change on a restored copy.",
        description=DESCRIPTION,
        parameters=workflow_parameters([rehearse_migration]),
        entrypoint="rehearse",
        on_exit="afterwards",
    ) as template:
        rehearsal = with_artifact_folder(container(rehearse_migration, s3=True, backup_key=True, size=MOVING))
        remove = container(verify_remove, timeout="10m")
        with Steps(name="rehearse"):
            call(rehearse_migration, rehearsal)
            call(verify_remove, remove, name="remove-copy")
        with Steps(name="afterwards"):
            call(verify_remove, remove, name="remove-copy", when=AFTER_FAILURE)
    return template
