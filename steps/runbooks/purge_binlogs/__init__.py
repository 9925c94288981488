"""The purge-binlogs runbook."""
