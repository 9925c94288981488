"""The declaration of `schedule-binlogs-once`."""

from steps.core.runbook import NO_LOCK, Declaration

RUNBOOK = Declaration(
    name="schedule-binlogs-once", lock=NO_LOCK, limited=False, account="tiphys-schedules", on_standby=True
)

STEPS = {
    "schedule-binlogs": ("steps.runbooks.schedule_binlogs.step:schedule_binlogs", "Keep the binlog archivers running."),
}
