"""The declaration of `upgrade-cluster`."""

from steps.core.runbook import PREFLIGHT, Declaration, Disruption

RUNBOOK = Declaration(
    name="upgrade-cluster",
    changes=("version",),
    disruptions={"upgrade-cluster": Disruption.RESTART},
    rollback="steps.runbooks.upgrade_cluster.rollback:rollback_from_lock",
    rollback_seconds=3600,
    cluster_lock=True,
    work_tables=True,
    dry_run=PREFLIGHT,
    account="tiphys-upgrades",
    # Only a manual run may accept an irreversible change, skip the backup, or confirm that GitOps is paused.
    webhook=("cluster", "version", "make-backup", "measure", "dry-run", "member-timeout-seconds"),
    on_standby=True,
)

STEPS = {
    "check-upgrade": (
        "steps.runbooks.upgrade_cluster.step:check_upgrade",
        "Check whether an upgrade is safe, and show the plan.",
    ),
    "upgrade-cluster": (
        "steps.runbooks.upgrade_cluster.step:upgrade_cluster",
        "Upgrade servers and Routers, one at a time.",
    ),
}
