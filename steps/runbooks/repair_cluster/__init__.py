"""The repair-cluster runbook, which brings back a cluster that is down or has lost its quorum."""
