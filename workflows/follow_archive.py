"""Keeps a standby following its source."""

from hera.workflows import WorkflowTemplate

from steps.runbooks.follow_archive.step import follow_archive
from workflows.building.containers import container
from workflows.building.pack import runbook, workflow_parameters
from workflows.building.sizes import MOVING

DESCRIPTION = """\
Applies the binlog archive of a standby's source, keeps the standby's fence, and reports the age of its data. A schedule
starts it for each cluster that `create-standby` or `demote-cluster` has fenced.
"""


def build() -> WorkflowTemplate:
    with runbook(
        "follow-archive",
        title="Follow an archive",
        summary="Applies a source's archive to its standby.",
        description=DESCRIPTION,
        parameters=workflow_parameters([follow_archive]),
        internal=True,
    ) as template:
        container(follow_archive, s3=True, backup_key=True, size=MOVING, evictable=True)
    return template
