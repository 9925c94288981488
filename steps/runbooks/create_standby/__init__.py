"""The runbook `create-standby`."""
