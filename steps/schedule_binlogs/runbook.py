"""The declaration of `schedule-binlogs-once`."""

from steps.runbook import NO_LOCK, Declaration

RUNBOOK = Declaration(name="schedule-binlogs-once", lock=NO_LOCK, limited=False, account="tiphys-schedules")
