"""The cut-over template, which ends a move."""

from hera.workflows import Steps, WorkflowTemplate

from steps.runbooks.cut_over.step import cut_over, cut_over_preflight
from workflows.building.approval import approval_of, call_preflight
from workflows.building.containers import call, container, output_of
from workflows.building.pack import runbook, workflow_parameters
from workflows.building.sizes import MOVING

DESCRIPTION = """\
Compares all rows of a cluster with the server that it follows. It is a dry run unless `dry-run` is false, and then
always waits for approval. It makes the source read-only, applies its last changes, and opens the cluster. Schemas that
stay on the source remain writable. A failure before the point of no return makes the source writable again. After that
point, the run only goes forward.
"""


_FROM_PREFLIGHT = ("compared-since", "compared-summary")


def build() -> WorkflowTemplate:
    parameters = workflow_parameters([cut_over_preflight, cut_over])
    with runbook(
        "cut-over",
        title="Cut over",
        summary="Moves the writes from a source to its copy.",
        description=DESCRIPTION,
        parameters=[each for each in parameters if each.name not in ("compared", *_FROM_PREFLIGHT)],
        entrypoint="switch",
    ) as template:
        preflight = container(cut_over_preflight, size=MOVING)
        switch = container(cut_over, size=MOVING, s3=True, s3_needed=False, optional_reports=True)
        approval = approval_of("Stop the source's writes and open the cluster, as described below?")
        with Steps(name="switch"):
            proceeds = call_preflight(cut_over_preflight, preflight, approval)
            values = {name: output_of(cut_over_preflight, name) for name in _FROM_PREFLIGHT}
            call(cut_over, switch, when=proceeds, values={"compared": "", **values})
    return template
