"""Backs up a cluster to S3."""

from hera.workflows import Steps, WorkflowTemplate

from steps.runbooks.backup.release import release_donor
from steps.runbooks.backup.step import backup
from workflows.building.containers import call, container
from workflows.building.overrides import AFTER_FAILURE
from workflows.building.pack import runbook, workflow_parameters
from workflows.building.sizes import MOVING

DESCRIPTION = """\
Backs up a cluster to S3: schemas, tables, views, stored programs and accounts, all from one consistent snapshot.
Clients can read and write during the backup. The data is read from the secondary with the least lag.

MySQL Shell and Oracle's operator can also load the backup. The output `backup` is its name. A failed run leaves no
backup.

With `method=physical`, the backup is an encrypted copy of the InnoDB files, which restores much faster than a dump.
"""

_IS_PHYSICAL = "{{=lower(trim(workflow.parameters.method)) == 'physical'}}"


def build() -> WorkflowTemplate:
    """Return the `backup` template, whose entrypoint is the container `backup`.

    The frame puts the cluster's mutex on the run and a slot on that container. It sends a notification after a failure.
    """
    with runbook(
        "backup",
        title="Backup",
        summary="Backs up a cluster to S3.",
        description=DESCRIPTION,
        parameters=workflow_parameters([backup]),
        on_exit="afterwards",
    ) as template:
        container(backup, s3=True, backup_key=True, size=MOVING)
        release = container(release_donor, timeout="5m")

        with Steps(name="afterwards"):
            call(release_donor, release, when=f"{AFTER_FAILURE} && {_IS_PHYSICAL}")
    return template
