"""The rotate-credentials template, which changes the passwords of root, the operator and the Routers."""

from __future__ import annotations

from hera.workflows import Steps, WorkflowTemplate

from steps.orchestration.rollback.step import drill_undo
from steps.runbooks.rotate_credentials.step import rotate_credentials
from workflows.building.overrides import AFTER_FAILURE
from workflows.building.pack import call, container, runbook, workflow_parameters

DESCRIPTION = """\
Changes the passwords of root, the operator and the Routers in MySQL and in their Secrets. MySQL accepts the old and the
new password during the change. Rotating `router` restarts the Routers one at a time, which closes their connections.

Root's old password works until a second run with `discard-old`. If a Secret and MySQL disagree about a password, the
run is refused unless `trust` names one side. If another tool manages the root Secret, change the password there first,
and set `trust` to `secret`. All members must be ONLINE. `dry-run` only shows the plan.
"""


def build() -> WorkflowTemplate:
    """Return the `rotate-credentials` template. Its exit handler releases the cluster lock after a failure."""
    with runbook(
        "rotate-credentials",
        title="Rotate credentials",
        summary="Changes the passwords of root, the operator and the Routers.",
        description=DESCRIPTION,
        parameters=workflow_parameters([rotate_credentials]),
        on_exit="afterwards",
    ) as template:
        container(rotate_credentials)
        undo = container(drill_undo, timeout="5m")
        with Steps(name="afterwards"):
            call(drill_undo, undo, when=AFTER_FAILURE, values={"keep-ledger": "true"})
    return template
