"""The runbook `postpone-expiry`."""
