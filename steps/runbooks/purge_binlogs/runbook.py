"""The declaration of `purge-binlogs`."""

from steps.core.runbook import PREFLIGHT, REPAIR, REPAIR_PRIORITY, Declaration

RUNBOOK = Declaration(
    name="purge-binlogs",
    lock=REPAIR,
    limited=False,
    priority=REPAIR_PRIORITY,
    changes=("data",),
    dry_run=PREFLIGHT,
    cures=True,
    during_move=True,
    on_standby=True,
)

STEPS = {
    "purge-binlogs": (
        "steps.runbooks.purge_binlogs.step:purge_binlogs",
        "Delete the binary log files that are no longer needed.",
    ),
}
