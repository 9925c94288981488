"""The delete-cluster runbook."""
