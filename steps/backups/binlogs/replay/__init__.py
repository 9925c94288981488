"""Plans a replay of archived transactions, and sends them to a server through a replication channel."""
