"""Switches the primary role to a different member of the cluster."""

from hera.workflows import WorkflowTemplate

from steps.runbooks.switch_primary.step import switch_primary
from workflows.building.containers import container
from workflows.building.pack import runbook, workflow_parameters
from workflows.building.sizes import MEASURING

DESCRIPTION = """\
Makes another member the primary: the member named in `to`, or else the best candidate. No server stops. Open
transactions and table locks get `transaction-seconds` to finish, while the other clients keep working. The run succeeds
when a majority of the members confirms the new primary and every Router sends writes to it.

Test clients write during the switch to measure how long writes stop. The switch is refused if the group is not healthy
enough, if it is in multi-primary mode, or if a drill or another runbook is active. `dry-run` shows which member would
be chosen, and why. A member whose transactions differ from the primary's is promoted only if you name it and set
`accept=divergence`.
"""


def build() -> WorkflowTemplate:
    with runbook(
        "switch-primary",
        title="Switch primary",
        summary="Makes another member the primary.",
        description=DESCRIPTION,
        parameters=workflow_parameters([switch_primary]),
    ) as template:
        container(switch_primary, size=MEASURING)
    return template
