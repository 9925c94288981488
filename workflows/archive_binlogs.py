"""Archives a cluster's binary log in S3, without end."""

from __future__ import annotations

from hera.workflows import WorkflowTemplate

from steps.archive_binlogs.step import archive_binlogs
from workflows.pack import container, runbook, workflow_parameters
from workflows.sizes import ARCHIVING

DESCRIPTION = """\
Copies every transaction of a cluster to S3 within seconds, so that `restore` can go back to any moment. It reads a
secondary as a replica does, and another member when that one fails.

It runs for as long as the cluster has the label `tiphys.dev/binlogs: "on"`. A schedule starts it for each such cluster,
with the parameters in the cluster's annotation `tiphys.dev/archive-binlogs`, such as `max-lag-seconds=30`.
"""


def build() -> WorkflowTemplate:
    """Return the template; it never ends, so it takes neither the cluster's lock nor one of the limited places."""
    with runbook(
        "archive-binlogs",
        title="Archive binlogs",
        summary="Copies every transaction to S3 within seconds.",
        description=DESCRIPTION,
        parameters=workflow_parameters([archive_binlogs]),
        mutex="binlogs-{{workflow.parameters.cluster}}",
        limited=False,
        service_account="tiphys-binlogs",
    ) as template:
        template.labels = {**(template.labels or {}), "tiphys.dev/internal": "true"}
        archiver = container(archive_binlogs, s3=True, backup_key=True, size=ARCHIVING)
        # Its emptyDir would keep the cluster autoscaler from ever removing its node.
        archiver.annotations = {"cluster-autoscaler.kubernetes.io/safe-to-evict": "true"}
    return template
