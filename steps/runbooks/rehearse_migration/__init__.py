"""The rehearse-migration runbook."""
