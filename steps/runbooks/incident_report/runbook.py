"""The declaration of `incident-report`."""

from steps.core.runbook import NO_LOCK, Declaration

RUNBOOK = Declaration(
    name="incident-report",
    # Evidence of a failure is short-lived, so the run waits for nothing.
    lock=NO_LOCK,
    limited=False,
    account="tiphys-incidents",
    webhook=("cluster", "reason", "since", "wait-seconds"),
    on_standby=True,
)

STEPS = {
    "incident-report": (
        "steps.runbooks.incident_report.step:incident_report",
        "Collect the evidence of a failure and report its cause.",
    ),
}
