"""The runbook `demote-cluster`."""
