"""The declaration of `switch-primary`."""

from steps.runbook import PREFLIGHT, REPAIR, REPAIR_PRIORITY, Declaration, Disruption

RUNBOOK = Declaration(
    name="switch-primary",
    lock=REPAIR,
    limited=False,
    priority=REPAIR_PRIORITY,
    disruptions={"switch-primary": Disruption.SWITCH},
    dry_run=PREFLIGHT,
    webhook=("cluster", "to", "measure", "transaction-seconds", "timeout-seconds", "dry-run"),
)
