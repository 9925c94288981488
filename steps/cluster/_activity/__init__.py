"""What the sessions of a cluster are doing: their transactions, their locks, and who waits for whom."""
