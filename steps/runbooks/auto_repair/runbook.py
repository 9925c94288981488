"""The declaration of `auto-repair`. It changes no cluster itself, but starts the runbooks that do."""

from steps.core.runbook import REPAIR_PRIORITY, Declaration, Lock

RUNBOOK = Declaration(
    name="auto-repair", lock=Lock("auto-repair-{cluster}"), limited=False, priority=REPAIR_PRIORITY, on_standby=True
)

STEPS = {
    "auto-repair": ("steps.runbooks.auto_repair.step:auto_repair", "Start the cures that a cluster allows."),
    "start-auto-repair": ("steps.runbooks.auto_repair.step:start_auto_repair", "Start auto-repair after a report."),
}
