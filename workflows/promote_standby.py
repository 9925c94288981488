"""Lets a standby take the writes."""

from hera.workflows import Steps, WorkflowTemplate

from steps.runbooks.promote_standby.step import promote_preflight, promote_standby
from workflows.building.approval import approval_of, call_preflight
from workflows.building.containers import call, container
from workflows.building.pack import runbook, workflow_parameters
from workflows.building.sizes import MOVING, READING

DESCRIPTION = """\
Waits for the record of `demote-cluster`, applies the source's last transactions, and lifts the standby's fence. It is a
dry run unless `dry-run` is false. You move the clients.

If the source is lost, `accept=data-loss` and `clients-stopped=true` force the promotion after an approval. A bucket
cannot fence the old site, so you must keep its clients from writing.
"""


def build() -> WorkflowTemplate:
    with runbook(
        "promote-standby",
        title="Promote a standby",
        summary="Lets a standby take the writes.",
        description=DESCRIPTION,
        parameters=workflow_parameters([promote_preflight, promote_standby]),
        entrypoint="promote",
    ) as template:
        preflight = container(promote_preflight, s3=True, backup_key=True, size=READING)
        change = container(promote_standby, s3=True, backup_key=True, size=MOVING)
        approval = approval_of("Open this standby for writes, with the losses listed below?")
        with Steps(name="promote"):
            call(promote_standby, change, when=call_preflight(promote_preflight, preflight, approval))
    return template
