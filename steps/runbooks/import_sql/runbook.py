"""The declaration of `import-sql`. Webhooks cannot start it, because it runs a file's SQL as root."""

from steps.core.runbook import Declaration

RUNBOOK = Declaration(
    name="import-sql",
    changes=("data",),
    rollback="steps.sql_import.script.server:remove_scratch",
    dry_run="Checks the file, lists its objects, and says whether it needs a scratch server.",
    account="tiphys-verifications",
)

STEPS = {
    "import-sql": ("steps.runbooks.import_sql.step:import_sql", "Load a SQL file from S3 into a cluster."),
    "import-remove": ("steps.runbooks.import_sql.step:import_remove", "Remove an import's scratch server."),
}
