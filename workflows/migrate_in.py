"""The migrate-in template, which copies a running server into a cluster and follows it."""

from hera.workflows import WorkflowTemplate

from steps.runbooks.migrate_in.step import migrate_in
from workflows.building.containers import container
from workflows.building.pack import runbook, workflow_parameters
from workflows.building.sizes import MOVING

DESCRIPTION = """\
Copies the schemas and accounts of a running MySQL server into an empty cluster, without changing the source or stopping
its writers. The cluster then replicates from it until `cut-over`, with the accounts locked and the events disabled. Run
it again to continue after an interruption or a failover. Before it copies a row, it tries all definitions and
accounts on a scratch server.
"""


def build() -> WorkflowTemplate:
    with runbook(
        "migrate-in",
        title="Move in from a server",
        summary="Copies a running server, and follows it.",
        description=DESCRIPTION,
        parameters=workflow_parameters([migrate_in]),
    ) as template:
        container(migrate_in, s3=True, backup_key=True, size=MOVING)
    return template
