"""A MySQL client: connections, SQL text, GTID sets, option files and the replication protocol."""
