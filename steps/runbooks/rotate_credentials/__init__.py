"""The rotate-credentials runbook."""
