"""Continuously archives a cluster's binary log to S3."""

from hera.workflows import WorkflowTemplate

from steps.runbooks.archive_binlogs.step import archive_binlogs
from workflows.building.containers import container
from workflows.building.pack import runbook, workflow_parameters
from workflows.building.sizes import ARCHIVING

DESCRIPTION = """\
Copies every transaction of a cluster to S3 within seconds, so that `restore` can recover to any point in time. It reads
the binary log of a secondary as a replica would, and switches to another member if that secondary fails.

It runs for as long as the cluster has the label `tiphys.dev/binlogs: "on"`. A schedule starts it for each such cluster,
with the parameters in the cluster's annotation `tiphys.dev/archive-binlogs`, such as `max-lag-seconds=30`.
"""


def build() -> WorkflowTemplate:
    """Return the `archive-binlogs` template. Its runs never end, so they take no cluster mutex or concurrency slot."""
    with runbook(
        "archive-binlogs",
        title="Archive binlogs",
        summary="Copies every transaction to S3 within seconds.",
        description=DESCRIPTION,
        parameters=workflow_parameters([archive_binlogs]),
        internal=True,
    ) as template:
        container(archive_binlogs, s3=True, backup_key=True, size=ARCHIVING, evictable=True)
    return template
