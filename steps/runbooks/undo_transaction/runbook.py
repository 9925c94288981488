"""The declaration of `undo-transaction`."""

from steps.core.runbook import REPAIR, REPAIR_PRIORITY, Declaration

RUNBOOK = Declaration(
    name="undo-transaction",
    lock=REPAIR,
    limited=False,
    priority=REPAIR_PRIORITY,
    changes=("data",),
    dry_run="Reports the rows that would change, and the conflicts.",
    approval=True,
    account="tiphys-verifications",
    cluster_lock=True,
    work_tables=True,
)

STEPS = {
    "undo-preflight": ("steps.runbooks.undo_transaction.step:undo_preflight", "Plan the undo of transactions."),
    "undo-transaction": (
        "steps.runbooks.undo_transaction.step:undo_transaction",
        "Reverse the row changes of transactions.",
    ),
}
