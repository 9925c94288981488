"""Recovers tables to a point in time and loads them into the live cluster."""

from hera.workflows import Steps, WorkflowTemplate

from steps.backups.mirror import location
from steps.runbooks.recover_table.cleanup import recover_remove
from steps.runbooks.recover_table.step import recover_preflight, recover_table
from workflows.building.approval import approval_of, call_preflight
from workflows.building.containers import call, container, output_of
from workflows.building.pack import runbook, workflow_parameters
from workflows.building.sizes import MOVING, READING

DESCRIPTION = """\
Recovers tables to a point in time while the cluster stays in use. It loads only the necessary tables of a backup into
a scratch server, replays the binlog archive, and copies the tables to a new schema named `SCHEMA__recovered_ID`. The
copy is checked against the scratch server, which is always removed.

With `replace`, the tables are swapped in atomically with their triggers and foreign keys, even if they were dropped.
The old tables are kept and compared. A production cluster then needs an approval. `dry-run` shows the plan.
"""


def build() -> WorkflowTemplate:
    """Return the `recover-table` template. Its exit handler removes the scratch cluster and the temporary dump."""
    with runbook(
        "recover-table",
        title="Recover tables",
        summary="Brings tables back as of a point in time.",
        description=DESCRIPTION,
        parameters=sorted(workflow_parameters([recover_preflight]), key=lambda each: each.name in location.PARAMETERS),
        entrypoint="recover",
        on_exit="afterwards",
    ) as template:
        preflight = container(recover_preflight, s3=True, backup_key=True, size=READING)
        recover = container(recover_table, s3=True, backup_key=True, size=MOVING)
        remove = container(recover_remove, timeout="30m", s3=True, backup_key=True, size=READING)
        approval = approval_of("Recover the tables, as described below?")
        with Steps(name="afterwards"):
            call(recover_remove, remove)
        with Steps(name="recover"):
            proceeds = call_preflight(recover_preflight, preflight, approval)
            call(recover_table, recover, when=proceeds, values={"request": output_of(recover_preflight, "request")})
    return template
