"""The declaration of `create-database`. It needs no rollback, because another run finishes an interrupted one."""

from steps.core.runbook import PREFLIGHT, Declaration

RUNBOOK = Declaration(
    name="create-database",
    changes=("data", "settings"),
    dry_run=PREFLIGHT,
    account="tiphys-databases",
    cluster_lock=True,
)

STEPS = {"create-database": ("steps.runbooks.create_database.step:create_database", "Create a database and account.")}
