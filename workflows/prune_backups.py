"""Deletes a cluster's backups that are not covered by any retention rule."""

from hera.workflows import WorkflowTemplate

from steps.runbooks.prune_backups.step import prune_backups
from workflows.building.containers import container
from workflows.building.pack import runbook, workflow_parameters

DESCRIPTION = """\
Deletes a cluster's backups that no retention rule keeps, and the files of interrupted backups. By default it is a dry
run, which shows what would be deleted and which rule keeps each remaining backup.

These backups are always kept: the newest one, the newest that passed verification, the newest that has not failed
verification, and any that is being read. Rules that are left empty are taken from the cluster's annotation
`tiphys.dev/prune-backups` (such as `keep-daily=14 keep-monthly=12`), from its last value if it has disappeared, or else
from the defaults. Backups of other installations are kept unless `adopt` names their owner.

Archived binlogs from before the oldest kept backup are also deleted. A run waits only for other prune runs on the same
cluster. Backups, restores and drills do not wait for it.
"""


def build() -> WorkflowTemplate:
    with runbook(
        "prune-backups",
        title="Prune backups",
        summary="Deletes the backups that no retention rule keeps.",
        description=DESCRIPTION,
        parameters=workflow_parameters([prune_backups]),
    ) as template:
        container(prune_backups, s3=True, optional_reports=True)
    return template
