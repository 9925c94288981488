"""The `import-sql` runbook, which loads a SQL file into a cluster."""
