"""The runbook `promote-standby`."""
