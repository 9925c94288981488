"""Shared code of the backup and recovery runbooks: dumps, physical copies, binlogs, the catalog and loading."""
