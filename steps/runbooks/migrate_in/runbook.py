"""The declaration of `migrate-in`. It needs no rollback, because another run continues or abandons the move."""

from steps.core.runbook import BACKUP, Declaration

RUNBOOK = Declaration(
    name="migrate-in",
    lock=BACKUP,  # A copy can take hours, for which a repair must not wait.
    changes=("data", "settings"),
    dry_run="Rehearses the move without rows, lists the obstacles, and prints the plan.",
    during_move=True,
    account="tiphys-verifications",
)

STEPS = {"migrate-in": ("steps.runbooks.migrate_in.step:migrate_in", "Copy a running server, and follow it.")}
