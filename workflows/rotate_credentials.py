"""The rotate-credentials template, which changes the passwords of root, the operator and the Routers."""

from hera.workflows import WorkflowTemplate

from steps.runbooks.rotate_credentials.step import rotate_credentials
from workflows.building.containers import container
from workflows.building.pack import runbook, workflow_parameters

DESCRIPTION = """\
Changes the passwords of root, the operator and the Routers in MySQL and in their Secrets. MySQL accepts the old and the
new password during the change. Rotating `router` restarts the Routers one at a time, which closes their connections.

The old passwords are then discarded, unless `keep-old` is set for root. If a Secret and MySQL disagree, the run is
refused unless `trust` names one side. If another tool manages the root Secret, change the password there first,
and set `trust` to `secret`. Rotating `operator` needs all members ONLINE. `dry-run` only shows the plan.
With `secret`, it rotates an account of `create-database`, and keeps its old password unless `keep-old` is false.
"""


def build() -> WorkflowTemplate:
    with runbook(
        "rotate-credentials",
        title="Rotate credentials",
        summary="Changes the passwords of a cluster or an application.",
        description=DESCRIPTION,
        parameters=workflow_parameters([rotate_credentials]),
    ) as template:
        container(rotate_credentials)
    return template
