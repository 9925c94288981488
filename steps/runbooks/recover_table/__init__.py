"""The recover-table runbook, which recovers tables to a point in time and copies them into the live cluster."""
