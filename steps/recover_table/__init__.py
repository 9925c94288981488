"""The recover-table runbook, which brings tables as of a point in time into their live cluster."""
