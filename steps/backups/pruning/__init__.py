"""The deletion of backups and archived binlogs, for `prune-backups` and for the retention of a mirror."""
