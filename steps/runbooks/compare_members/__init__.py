"""The `compare-members` runbook, which compares the tables of all members at the same GTID set."""
