"""The declaration of `create-standby`."""

from steps.core.runbook import Declaration, Disruption

RUNBOOK = Declaration(
    name="create-standby",
    changes=("data", "size", "version", "settings"),
    disruptions=dict.fromkeys(("clone-backup", "create-copy", "deploy-cluster"), Disruption.CREATE),
    dry_run="Names the backup and the binlog history that it would use.",
    on_standby=True,
)

STEPS = {
    "plan-standby": (
        "steps.runbooks.create_standby.step:plan_standby",
        "Choose a standby's backup and history.",
    ),
    "create-standby": (
        "steps.runbooks.create_standby.step:create_standby",
        "Fence a cluster, and start its follower.",
    ),
}
