"""Rebuilds a secondary by deleting its volume and letting the operator add a new server."""

from hera.workflows import Steps, WorkflowTemplate

from steps.runbooks.rebuild_member.step import rebuild_member, rebuild_preflight
from workflows.building.approval import approval_of, call_preflight
from workflows.building.containers import call, container, output_of
from workflows.building.pack import runbook, workflow_parameters
from workflows.building.sizes import READING

DESCRIPTION = """\
Deletes the volume claim and the pod of one secondary, and clones the primary into the new server. The run succeeds when
the server has that clone, is ONLINE, is in the cluster metadata and agrees with the primary's recent transactions.

It refuses the primary, and any risk to the quorum. It also refuses a member whose rows or transactions differ from the
primary's, that cannot be compared, or that does not respond, unless `accept` names that loss. A production cluster
needs an approval. `dry-run` shows the plan.
"""

PLANNED = ("claim-uid", "errant-gtids")
"""Names of the preflight outputs that identify the data to discard. The rebuild step discards only that data."""


def build() -> WorkflowTemplate:
    parameters = workflow_parameters([rebuild_preflight, rebuild_member])
    with runbook(
        "rebuild-member",
        title="Rebuild member",
        summary="Replaces a secondary with a new server.",
        description=DESCRIPTION,
        parameters=[each for each in parameters if each.name not in PLANNED],
        entrypoint="rebuild",
    ) as template:
        preflight = container(rebuild_preflight, timeout="10m", size=READING)
        rebuild = container(rebuild_member, size=READING)
        approval = approval_of("Delete this member's volume, as described below?")
        with Steps(name="rebuild"):
            proceeds = call_preflight(rebuild_preflight, preflight, approval)
            values = {name: output_of(rebuild_preflight, name) for name in PLANNED}
            call(rebuild_member, rebuild, when=proceeds, values=values)
    return template
