"""The set-config runbook, which changes MySQL settings on the running servers and in the stored configuration."""
