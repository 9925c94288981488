"""The declaration of `switch-primary`."""

from steps.core.runbook import PREFLIGHT, REPAIR, REPAIR_PRIORITY, Declaration, Disruption

RUNBOOK = Declaration(
    name="switch-primary",
    lock=REPAIR,
    limited=False,
    priority=REPAIR_PRIORITY,
    disruptions={"switch-primary": Disruption.SWITCH},
    cluster_lock=True,
    cures=True,
    work_tables=True,
    dry_run=PREFLIGHT,
    webhook=(
        "cluster",
        "to",
        "measure",
        "transaction-seconds",
        "timeout-seconds",
        "dry-run",
        "off-node",
        "max-pause-seconds",
    ),
    on_standby=True,
)

STEPS = {
    "switch-primary": ("steps.runbooks.switch_primary.step:switch_primary", "Make another member the primary."),
}
