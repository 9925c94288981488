"""Loads a SQL file from S3 into a cluster."""

from hera.workflows import Steps, WorkflowTemplate

from steps.runbooks.import_sql.step import import_remove, import_sql
from workflows.building.containers import call, container
from workflows.building.overrides import AFTER_FAILURE
from workflows.building.pack import runbook, workflow_parameters
from workflows.building.sizes import MOVING

DESCRIPTION = """\
Loads a SQL file from the bucket, such as the output of mysqldump, mariadb-dump or phpMyAdmin, into all members of a
cluster. `tiphys import` uploads a local file and starts this runbook. A file that is not a plain dump runs on a scratch
server first, and the result is copied in.

The whole file is checked before anything changes. It is loaded into staging schemas, and the tables are then swapped in
atomically. The import is refused if one of the file's objects already exists. With `replace`, the old tables move to
schemas named `SCHEMA__before_ID`. The output `summary` lists each adaptation and skipped statement. If an import is
interrupted, run it again.
"""


def build() -> WorkflowTemplate:
    """Return the `import-sql` template."""
    with runbook(
        "import-sql",
        title="Import a SQL file",
        summary="Loads a file from mysqldump or a similar tool.",
        description=DESCRIPTION,
        parameters=workflow_parameters([import_sql]),
        entrypoint="import",
        on_exit="afterwards",
    ) as template:
        load = container(import_sql, s3=True, backup_key=True, size=MOVING)
        remove = container(import_remove, timeout="30m", s3=True)
        with Steps(name="afterwards"):
            call(import_remove, remove, when=AFTER_FAILURE)
        with Steps(name="import"):
            call(import_sql, load)
    return template
