"""The resize-storage template, which grows the data volumes of a cluster."""

from hera.workflows import WorkflowTemplate

from steps.runbooks.resize_storage.step import resize_storage
from workflows.building.containers import container
from workflows.building.pack import runbook, workflow_parameters

DESCRIPTION = """\
Grows the volume of every server. It also changes the StatefulSet's claim template and the cluster's spec, so that
servers that are added or rebuilt later get the new size. The cluster need not be healthy.

A server is restarted only if its file system cannot grow while it is mounted. If the storage class cannot expand
volumes, the run advises the runs of `rebuild-member` that replace them. It refuses to shrink a volume. `dry-run` shows
the plan.
"""


def build() -> WorkflowTemplate:
    with runbook(
        "resize-storage",
        title="Resize storage",
        summary="Grows the servers' data volumes.",
        description=DESCRIPTION,
        parameters=workflow_parameters([resize_storage]),
    ) as template:
        container(resize_storage)
    return template
