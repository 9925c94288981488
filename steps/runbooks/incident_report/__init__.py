"""The incident-report runbook, which collects evidence of a failure and identifies its likely cause."""
