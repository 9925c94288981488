"""The runbook `mirror-backups`."""
