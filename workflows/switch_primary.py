"""Switches the primary role to a different member of the cluster."""

from __future__ import annotations

from hera.workflows import Steps, WorkflowTemplate

from steps.orchestration.rollback.step import drill_undo
from steps.runbooks.switch_primary.step import switch_primary
from workflows.building.overrides import AFTER_FAILURE
from workflows.building.pack import call, container, runbook, workflow_parameters
from workflows.building.sizes import MEASURING

DESCRIPTION = """\
Makes another member the primary: the member named in `to`, or else the best candidate. No server stops, and running
transactions can finish. The run succeeds when a majority of the members confirms the new primary and every Router
sends writes to it.

Test clients write during the switch to measure how long writes stop. The switch is refused if the group is not healthy
enough, if it is in multi-primary mode, or if a drill or another runbook is active. `dry-run` shows which member would
be chosen, and why. A member whose transactions differ from the primary's is promoted only if you name it and set
`accept=divergence`.
"""


def build() -> WorkflowTemplate:
    """Return the `switch-primary` template. Its exit handler releases the cluster lock after a failure."""
    with runbook(
        "switch-primary",
        title="Switch primary",
        summary="Makes another member the primary.",
        description=DESCRIPTION,
        parameters=workflow_parameters([switch_primary]),
        on_exit="afterwards",
    ) as template:
        container(switch_primary, size=MEASURING)
        undo = container(drill_undo, timeout="5m")
        with Steps(name="afterwards"):
            # Run the undo step only after a failure, because a successful run leaves nothing to clean up.
            call(drill_undo, undo, when=AFTER_FAILURE, values={"keep-ledger": "false"})
    return template
