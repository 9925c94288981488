"""The declaration of `promote-standby`."""

from steps.core.runbook import PREFLIGHT, REPAIR, REPAIR_PRIORITY, Declaration

RUNBOOK = Declaration(
    name="promote-standby",
    lock=REPAIR,
    limited=False,
    priority=REPAIR_PRIORITY,
    changes=("data", "settings"),
    rollback="steps.orchestration.standby.opening:settle",
    dry_run=PREFLIGHT,
    approval=True,
    cluster_lock=True,
    on_standby=True,
)

STEPS = {
    "promote-preflight": (
        "steps.runbooks.promote_standby.step:promote_preflight",
        "Check that a standby can be promoted.",
    ),
    "promote-standby": ("steps.runbooks.promote_standby.step:promote_standby", "Let a standby take the writes."),
}
