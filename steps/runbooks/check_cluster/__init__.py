"""The check-cluster runbook, which reports a cluster's problems and what to do about them."""
