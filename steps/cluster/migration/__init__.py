"""A cluster that is moving in from a running server: its record and its replication channel."""
