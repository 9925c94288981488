"""The location, records and health checks of the copies that `mirror-backups` makes."""
