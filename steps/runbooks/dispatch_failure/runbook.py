"""The declaration of `dispatch-failure`."""

from steps.core.runbook import NO_LOCK, Declaration

RUNBOOK = Declaration(name="dispatch-failure", lock=NO_LOCK, limited=False, account="tiphys-alerts", on_standby=True)

STEPS = {
    "dispatch-failure": (
        "steps.runbooks.dispatch_failure.step:dispatch_failure",
        "Start a report for a failed server.",
    ),
}
