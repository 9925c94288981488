"""Ends the sessions that stall a cluster."""

from hera.workflows import Steps, WorkflowTemplate

from steps.runbooks.end_sessions.step import end_sessions, sessions_preflight
from workflows.building.approval import approval_of, call_preflight
from workflows.building.containers import call, container
from workflows.building.pack import runbook, workflow_parameters

DESCRIPTION = """\
Disconnects the sessions in `sessions`, cancels the statements in `statements`, or closes the unused connections of
`account`. It is a dry run unless `dry-run` is false. `tiphys sessions` and `check-cluster` give the complete command.

A session that has gone on to other work is left alone. Sessions of replication, the operator, the Routers and Tiphys
are never ended. The run does not queue behind other runs. A production cluster needs an approval.
"""


def build() -> WorkflowTemplate:
    with runbook(
        "end-sessions",
        title="End sessions",
        summary="Ends the sessions that stall a cluster.",
        description=DESCRIPTION,
        parameters=workflow_parameters([sessions_preflight, end_sessions]),
        entrypoint="end",
    ) as template:
        preflight = container(sessions_preflight)
        apply = container(end_sessions)
        approval = approval_of("End the sessions, as described below?")
        with Steps(name="end"):
            proceeds = call_preflight(sessions_preflight, preflight, approval)
            call(end_sessions, apply, when=proceeds)
    return template
