"""The declaration of `notify-test`."""

from steps.runbook import NO_LOCK, Declaration

RUNBOOK = Declaration(name="notify-test", lock=NO_LOCK, limited=False, account="tiphys-notify")
