"""Removes the backups of a cluster that no rule keeps."""

from __future__ import annotations

from hera.workflows import WorkflowTemplate

from steps.prune_backups.step import prune_backups
from workflows.pack import container, runbook, workflow_parameters

DESCRIPTION = """\
Removes the backups of a cluster that no rule keeps, and the remains of interrupted ones. By default it is a dry run: it
only shows what would be removed, and which rule keeps the others.

These backups always stay: the newest one, the newest with a verification that passed, the newest without one that
failed, and any that is being read. For empty rules, the cluster's annotation `tiphys.dev/prune-backups` counts (such as
`keep-daily=14 keep-monthly=12`), else the defaults.

Archived binlogs from before the oldest kept backup are removed too. A run waits only for other pruning of the same
cluster, and backups, restores and drills do not wait for it.
"""


def build() -> WorkflowTemplate:
    """Return the template."""
    with runbook(
        "prune-backups",
        title="Prune backups",
        summary="Removes the backups that no rule keeps.",
        description=DESCRIPTION,
        parameters=workflow_parameters([prune_backups]),
        mutex="prune-backups-{{workflow.parameters.cluster}}",
        service_account="tiphys-backups",
    ) as template:
        container(prune_backups, s3=True)
    return template
