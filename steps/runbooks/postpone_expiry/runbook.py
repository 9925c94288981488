"""The declaration of `postpone-expiry`. It takes no lock, because the cluster could expire while the run waits."""

from steps.core.runbook import NO_LOCK, Declaration

RUNBOOK = Declaration(name="postpone-expiry", lock=NO_LOCK, limited=False, on_standby=True)

STEPS = {
    "postpone-expiry": ("steps.runbooks.postpone_expiry.step:postpone_expiry", "Keep a temporary cluster for longer."),
}
