"""The declaration of `set-config`."""

from steps.core.runbook import PREFLIGHT, Declaration, Disruption

RUNBOOK = Declaration(
    name="set-config",
    changes=("settings",),
    disruptions={"set-config": Disruption.RESTART},
    rollback="steps.runbooks.set_config.rollback:undo_from_lock",
    rollback_seconds=1800,
    cluster_lock=True,
    dry_run=PREFLIGHT,
    account="tiphys-config",
    # `settings` accepts any server option, so callers may only reapply the stored configuration.
    webhook=("cluster", "member-timeout-seconds", "dry-run"),
    on_standby=True,
)

STEPS = {
    "set-config": ("steps.runbooks.set_config.step:set_config", "Set server variables on all members."),
}
