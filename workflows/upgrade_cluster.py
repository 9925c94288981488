"""Upgrades the servers and Routers of a cluster to another version of MySQL."""

from hera.workflows import Steps, WorkflowTemplate

from steps.orchestration.rollback.step import roll_back_run
from steps.runbooks.backup.options import DEFAULT_KEEP_DAYS
from steps.runbooks.backup.release import release_donor
from steps.runbooks.backup.step import backup
from steps.runbooks.upgrade_cluster.runbook import RUNBOOK
from steps.runbooks.upgrade_cluster.step import check_upgrade, upgrade_cluster
from workflows.building.containers import call, container, output_of
from workflows.building.forms import grouped
from workflows.building.overrides import AFTER_FAILURE
from workflows.building.pack import runbook, workflow_parameters
from workflows.building.rollback import HANDLER
from workflows.building.sizes import MEASURING, MOVING

DESCRIPTION = """\
Upgrades the servers and Routers of a cluster to another MySQL version, one at a time: Routers first, then secondaries,
and the old primary last. Each server must be ONLINE, have caught up and run the new version before the next one starts.

It first checks that MySQL supports the upgrade (no skipped LTS series, and downgrades only within a series), that the
settings, plugins and accounts work in the new version, and that a recent backup exists (`backup-max-age`). With
`make-backup`, it creates a backup if needed. If a server does not start, the upgrade is rolled back as far as MySQL
allows. `dry-run` shows the full plan and the rollback options.

In a cluster of one or two servers, a restart needs `allow-outage`. If Argo CD or Flux manages the
cluster, pause its sync and set `sync-paused`, because reverting the version can destroy data.
"""

PROCEEDS = "{{steps.check-upgrade.outputs.parameters.goes-on}} == true"
NEEDS_BACKUP = "{{steps.check-upgrade.outputs.parameters.needs-backup}} == true"
_MAY_BACK_UP = "{{workflow.parameters.make-backup}} == true"
_LAST_PARAMETERS = {"Switchover": ("transaction-seconds",), "Rehearsal": ("rehearse",), "Pause": ("max-pause-seconds",)}


def build() -> WorkflowTemplate:
    """Return the `upgrade-cluster` template, which runs pre-upgrade checks, a backup if needed, and the upgrade."""
    with runbook(
        "upgrade-cluster",
        title="Upgrade cluster",
        summary="Upgrades MySQL, one server at a time.",
        description=DESCRIPTION,
        parameters=grouped(workflow_parameters([check_upgrade, upgrade_cluster]), _LAST_PARAMETERS),
        entrypoint="upgrade",
        on_exit=HANDLER,
    ) as template:
        check_container = container(check_upgrade, s3=True, s3_needed=False, size=MEASURING)
        backup_container = container(backup, s3=True, s3_needed=False, backup_key=True, size=MOVING)
        assert isinstance(backup_container.outputs, list)
        # The backup must not overwrite the summary of the upgrade.
        backup_container.outputs = [each for each in backup_container.outputs if each.name != "summary"]
        upgrade_container = container(upgrade_cluster, s3=True, s3_needed=False, size=MEASURING)
        with Steps(name="upgrade"):
            call(check_upgrade, check_container)
            # Back up the whole cluster, whatever its schedule excludes, because a rollback may need the backup.
            backup_defaults = {each.name: each.default or "" for each in backup.parameters if each.name != "cluster"}
            values = backup_defaults | {"method": output_of(check_upgrade, "backup-method")}
            values |= {"keep-days": str(DEFAULT_KEEP_DAYS), "note": "before {{workflow.name}}"}
            call(backup, backup_container, when=f"{PROCEEDS} && {NEEDS_BACKUP}", values=values)
            call(upgrade_cluster, upgrade_container, when=PROCEEDS)
        undo = container(roll_back_run, timeout=f"{RUNBOOK.rollback_seconds // 60}m")
        release = container(release_donor, timeout="5m")
        with Steps(name=HANDLER):
            call(roll_back_run, undo, name="roll-back", when=AFTER_FAILURE, values={"keep-ledger": "false"})
            # A physical backup that was killed leaves its session on the donor.
            call(release_donor, release, when=f"{AFTER_FAILURE} && {_MAY_BACK_UP}")
    return template
