"""The `prune-backups` runbook, which applies retention rules and never deletes the newest good backups."""
