"""The declaration of `undo-transaction`."""

from steps.runbook import REPAIR, REPAIR_PRIORITY, Declaration

RUNBOOK = Declaration(
    name="undo-transaction",
    lock=REPAIR,
    limited=False,
    priority=REPAIR_PRIORITY,
    changes=("data",),
    dry_run="Reports the rows that would change, and the conflicts.",
    approval=True,
)
