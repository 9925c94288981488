"""The verify-backup runbook, which restores a backup into a scratch cluster and checks the result."""
