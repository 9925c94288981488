"""The create-database runbook."""
