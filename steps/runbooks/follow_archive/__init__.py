"""The runbook `follow-archive`."""
