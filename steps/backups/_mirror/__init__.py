"""What readers, checks and schedules know about a second copy of the backups. `mirror-backups` makes it."""
