"""The declaration of `import-sql`. Webhooks cannot start it, because it runs a file's SQL as root."""

from steps.core.runbook import Declaration

RUNBOOK = Declaration(
    name="import-sql",
    changes=("data",),
    dry_run="Checks the file, and lists the objects, adaptations and skipped statements.",
)

STEPS = {"import-sql": ("steps.runbooks.import_sql.step:import_sql", "Load a SQL file from S3 into a cluster.")}
