"""The load-sample-data runbook, which creates a schema of fictional employees."""
