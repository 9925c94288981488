"""Brings back a cluster that is down or has lost its quorum."""

from hera.workflows import Steps, WorkflowTemplate

from steps.runbooks.repair_cluster.step import repair_cluster, repair_preflight
from workflows.building.approval import approval_of, call_preflight
from workflows.building.containers import call, container, output_of
from workflows.building.pack import runbook, workflow_parameters
from workflows.building.sizes import READING

DESCRIPTION = """\
Restarts the group from the member that has the most transactions, or forces a quorum, and rejoins the other members. It
also registers members that the cluster metadata lacks, and releases pods that are stuck in Terminating. The run
succeeds when a write through the Router does. It is a dry run unless `dry-run` is false.

It refuses if an absent member could still be running (`fenced`) or could have more transactions (`accept`), and if the
members' histories conflict or one has errant transactions (`from`). A production cluster needs an approval.
"""

PLANNED = "kept-gtids"
"""Name of the preflight output with the transactions that the repair must keep."""


def build() -> WorkflowTemplate:
    parameters = workflow_parameters([repair_preflight, repair_cluster])
    with runbook(
        "repair-cluster",
        title="Repair cluster",
        summary="Brings back a cluster that is down or has lost its quorum.",
        description=DESCRIPTION,
        parameters=[each for each in parameters if each.name != PLANNED],
        entrypoint="repair",
    ) as template:
        preflight = container(repair_preflight, timeout="10m", size=READING, s3=True, s3_needed=False)
        repair = container(repair_cluster, size=READING, s3=True, s3_needed=False)
        approval = approval_of("Repair the cluster, as described below?")
        with Steps(name="repair"):
            proceeds = call_preflight(repair_preflight, preflight, approval)
            call(repair_cluster, repair, when=proceeds, values={PLANNED: output_of(repair_preflight, PLANNED)})
    return template
