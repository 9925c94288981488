"""The declaration of `notify-test`."""

from steps.core.runbook import NO_LOCK, Declaration

RUNBOOK = Declaration(name="notify-test", lock=NO_LOCK, limited=False, account="tiphys-notify", on_standby=True)

STEPS = {
    "notify-test": ("steps.runbooks.notify_test.step:notify_test", "Send a test message to every destination."),
}
