"""Frees disk space by purging binary log files."""

from hera.workflows import WorkflowTemplate

from steps.runbooks.purge_binlogs.step import purge_binlogs
from workflows.building.containers import container
from workflows.building.pack import runbook, workflow_parameters

DESCRIPTION = """\
Purges old binary log files on every member, even if its disk is full. It keeps the transactions that the archive, a
member or a read replica lacks, and the files of the last day (see `keep`). If a reader's position is unknown, it keeps
everything unless `accept` names that reader.

The run does not queue behind backups. `dry-run` shows how much each member would free, and why the rest is kept.
"""


def build() -> WorkflowTemplate:
    with runbook(
        "purge-binlogs",
        title="Purge binlogs",
        summary="Frees disk space by purging old binary logs.",
        description=DESCRIPTION,
        parameters=workflow_parameters([purge_binlogs]),
    ) as template:
        container(purge_binlogs, s3=True, s3_needed=False)
    return template
