"""Copies a cluster's backups and binlog archive to a second bucket."""

from hera.workflows import WorkflowTemplate

from steps.runbooks.mirror_backups.step import mirror_backups
from workflows.building.containers import container
from workflows.building.pack import runbook, workflow_parameters
from workflows.building.sizes import MOVING

DESCRIPTION = """\
Keeps a second copy of a cluster's backups and binlog archive. With `to-bucket`, it pushes them to another bucket. With
`from-bucket`, it pulls those of another site into this installation's bucket, and needs only to read there.

Everything that the mirror lists can be restored. It never copies a deletion or overwrites backup data, and it has its
own retention. A run copies what is missing. To follow continuously, put the parameters into the cluster's annotation
`tiphys.dev/mirror-backups`, such as `to-bucket=offsite`.
"""


def build() -> WorkflowTemplate:
    with runbook(
        "mirror-backups",
        title="Mirror backups",
        summary="Copies backups and binlogs to a second bucket.",
        description=DESCRIPTION,
        parameters=workflow_parameters([mirror_backups]),
    ) as template:
        container(mirror_backups, s3=True, size=MOVING, evictable=True)
    return template
