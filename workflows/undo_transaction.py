"""Reverses the row changes of transactions on the live cluster."""

from hera.workflows import Steps, WorkflowTemplate

from steps.runbooks.undo_transaction.step import undo_preflight, undo_transaction
from workflows.building.approval import approval_of, call_preflight
from workflows.building.containers import call, container, with_artifact_folder
from workflows.building.pack import runbook, workflow_parameters
from workflows.building.sizes import MOVING

DESCRIPTION = """\
Reverses the row changes of the transactions in `gtid` while clients keep writing. It reads the binlog archive or the
primary's own binlogs. It is a dry run unless `dry-run` is false. The report shows the rows per table, sample values and
conflicts. Only cascades that were not logged, as on MySQL 8.4, need a backup, from which a scratch server derives them.

A row that has changed again since is a conflict, and is not overwritten. With `level=column`, later changes to other
columns are kept instead. The report lists those rows, because a later write of the mistake's value cannot be detected.
The run refuses DDL, incomplete row images, and tables that were altered since, except for new columns, indexes and
partitions. Use `recover-table` for those. A production cluster needs an approval.
"""


def build() -> WorkflowTemplate:
    with runbook(
        "undo-transaction",
        title="Undo transactions",
        summary="Reverses a wrong DELETE, UPDATE or INSERT.",
        description=DESCRIPTION,
        parameters=workflow_parameters([undo_preflight, undo_transaction]),
        entrypoint="undo",
    ) as template:
        preflight, apply = (
            with_artifact_folder(
                container(step, s3=True, s3_needed=False, optional_reports=True, backup_key=True, size=MOVING)
            )
            for step in (undo_preflight, undo_transaction)
        )
        approval = approval_of("Change the rows, as described below and in the report?")
        with Steps(name="undo"):
            proceeds = call_preflight(undo_preflight, preflight, approval)
            call(undo_transaction, apply, when=proceeds)
    return template
