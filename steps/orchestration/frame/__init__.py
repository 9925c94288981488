"""The frame of a runbook that changes a cluster: dry run, approval, lock, resuming, measurement and rollback."""
