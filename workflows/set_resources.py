"""Changes the CPU, the memory and the buffer pool of a cluster's servers."""

from hera.workflows import WorkflowTemplate

from steps.runbooks.set_resources.step import set_resources
from workflows.building.containers import container
from workflows.building.pack import runbook, workflow_parameters
from workflows.building.sizes import MEASURING

DESCRIPTION = """\
Changes the CPU, the memory and the InnoDB buffer pool of every server. For new CPU or memory, the pods are replaced one
at a time, starting with the secondaries, with one switchover. The buffer pool is resized online: it shrinks before the
pods are replaced, and grows afterwards.

The run refuses a pool that does not fit the memory, and resources that exceed a ResourceQuota. If a pod stays Pending
or is killed for lack of memory, all changes are rolled back. `dry-run` shows the plan.

In a cluster of one or two servers, a restart needs `allow-outage`.

If servers are down after OOM kills, they get the new `memory` first, and nothing is rolled back.
"""


def build() -> WorkflowTemplate:
    with runbook(
        "set-resources",
        title="Set resources",
        summary="Changes CPU, memory and the buffer pool.",
        description=DESCRIPTION,
        parameters=workflow_parameters([set_resources]),
    ) as template:
        container(set_resources, size=MEASURING)
    return template
