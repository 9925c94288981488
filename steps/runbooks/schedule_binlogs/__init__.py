"""The `schedule-binlogs` schedule, which maintains an archiver and a base backup for each opted-in cluster."""
