"""The create-database template, which gives an application a database, an account and a Secret."""

from hera.workflows import WorkflowTemplate

from steps.runbooks.create_database.step import create_database
from workflows.building.containers import container
from workflows.building.pack import runbook, workflow_parameters

DESCRIPTION = """\
Creates a schema if needed, an account with rights on only that schema, and a Secret with `host`, `port`, `database`,
`user`, `password` and `uri`. It then logs in through the Router. It refuses accounts and Secrets that it did not
create. A repetition changes nothing. `dry-run` only shows the plan.

An account with `access=read` can have several schemas, and its Secret has the read-only port. `remove` ends an
account's access at once, and `ttl` after a time. The schema is never dropped.
"""


def build() -> WorkflowTemplate:
    with runbook(
        "create-database",
        title="Create a database",
        summary="Creates a database, an account and a Secret.",
        description=DESCRIPTION,
        parameters=workflow_parameters([create_database]),
    ) as template:
        container(create_database)
    return template
