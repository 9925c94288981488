"""The declaration of `dispatch-alerts`."""

from steps.core.runbook import Declaration, Lock

RUNBOOK = Declaration(
    name="dispatch-alerts", lock=Lock("dispatch-alerts"), limited=False, account="tiphys-alerts", on_standby=True
)

STEPS = {
    "dispatch-alerts": ("steps.runbooks.dispatch_alerts.step:dispatch_alerts", "Start runbooks for firing alerts."),
}
