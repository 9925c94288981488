"""The scale-cluster template, which changes the number of servers and Routers of a cluster."""

from hera.workflows import Steps, WorkflowTemplate

from steps.orchestration.rollback.step import roll_back_run
from steps.runbooks.scale_cluster.runbook import RUNBOOK
from steps.runbooks.scale_cluster.step import scale_cluster
from workflows.building.containers import call, container
from workflows.building.overrides import AFTER_FAILURE
from workflows.building.pack import runbook, workflow_parameters
from workflows.building.rollback import HANDLER

DESCRIPTION = """\
Changes the number of servers and Routers of a cluster, one server at a time. If the primary is to be removed, another
member becomes the primary first, which briefly stops writes.

If an earlier run ended before a new server got the members' settings, this run copies them, even without counts.

The run holds the cluster lock. It is refused if it would break the quorum, or while a drill or another runbook is
active. `dry-run` only shows the plan.
"""


def build() -> WorkflowTemplate:
    """Return the `scale-cluster` template.

    The frame adds `queue`, `wait-for-repairs` and `wait-for-slot` before the step. On a protected cluster, the step
    only plans, and the frame adds `approval`, which repeats it. It sends a notification after a failure.
    """
    with runbook(
        "scale-cluster",
        title="Scale cluster",
        summary="Adds or removes servers and Routers, one at a time.",
        description=DESCRIPTION,
        parameters=workflow_parameters([scale_cluster]),
        on_exit=HANDLER,
    ) as template:
        container(scale_cluster)
        undo = container(roll_back_run, timeout=f"{RUNBOOK.rollback_seconds // 60}m")

        with Steps(name=HANDLER):
            call(roll_back_run, undo, name="roll-back", when=AFTER_FAILURE, values={"keep-ledger": "true"})
    return template
