"""Upgrades the servers and Routers of a cluster to another version of MySQL."""

from __future__ import annotations

from hera.workflows import Steps, WorkflowTemplate

from steps.backup.step import backup
from steps.undo.step import drill_undo
from steps.upgrade_cluster.step import check_upgrade, upgrade_cluster
from workflows.pack import call, container, runbook, workflow_parameters
from workflows.sizes import MEASURING, MOVING

DESCRIPTION = """\
Upgrades the servers and Routers of a cluster to another MySQL version, one at a time: Routers first, then secondaries,
and the old primary last. Each server must be ONLINE, have caught up and run the new version before the next one starts.

First it checks that MySQL supports this upgrade (no skipped LTS series; downgrades only within a series), that the
settings, plugins and accounts work in the new version, and that there is a recent backup (`backup-max-age`). With
`make-backup`, it makes one if needed. If a server does not start, the upgrade is rolled back as far as MySQL allows.
`dry-run` shows the whole plan and the way back.

In a cluster of one or two servers, a restart needs `allow-outage`.
"""

GOES_ON = "{{steps.check-upgrade.outputs.parameters.goes-on}} == true"
NEEDS_BACKUP = "{{steps.check-upgrade.outputs.parameters.needs-backup}} == true"


def build() -> WorkflowTemplate:
    """Return the template: checks, a backup if needed, the upgrade; the exit handler rolls back a failed one."""
    with runbook(
        "upgrade-cluster",
        title="Upgrade cluster",
        summary="Upgrades MySQL, one server at a time.",
        description=DESCRIPTION,
        parameters=workflow_parameters([check_upgrade, upgrade_cluster]),
        entrypoint="upgrade",
        on_exit="afterwards",
        service_account="tiphys-upgrades",
    ) as template:
        checking = container(check_upgrade, s3=True, s3_needed=False)
        backing_up = container(backup, s3=True, s3_needed=False, backup_key=True, size=MOVING)
        upgrading = container(upgrade_cluster, s3=True, s3_needed=False, size=MEASURING)
        undo = container(drill_undo, timeout="60m")
        with Steps(name="afterwards"):
            call(drill_undo, undo, values={"keep-ledger": "false"})
        with Steps(name="upgrade"):
            call(check_upgrade, checking)
            # The whole cluster, as with the defaults of the template backup: it may be needed for the way back.
            backup_defaults = {each.name: each.default or "" for each in backup.parameters if each.name != "cluster"}
            call(backup, backing_up, when=f"{GOES_ON} && {NEEDS_BACKUP}", values=backup_defaults)
            call(upgrade_cluster, upgrading, when=GOES_ON)
    return template
