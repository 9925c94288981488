"""What the backup and recovery runbooks share: dumps, physical copies, binlogs, the catalog and loading."""
