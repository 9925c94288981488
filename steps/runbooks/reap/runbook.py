"""The declaration of `reap-once`."""

from steps.core.runbook import NO_LOCK, Declaration

RUNBOOK = Declaration(name="reap-once", lock=NO_LOCK, limited=False, account="tiphys-reap", on_standby=True)

STEPS = {
    "reap": ("steps.runbooks.reap.step:reap", "Clean up after interrupted runs."),
}
