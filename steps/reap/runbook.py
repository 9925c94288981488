"""The declaration of `reap-once`."""

from steps.runbook import NO_LOCK, Declaration

RUNBOOK = Declaration(name="reap-once", lock=NO_LOCK, limited=False, account="tiphys-reap")
