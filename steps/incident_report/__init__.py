"""The incident-report runbook: collects evidence of a failure and names its likely cause."""
