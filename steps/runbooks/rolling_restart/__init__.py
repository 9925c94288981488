"""The rolling-restart runbook, which restarts all servers one at a time, with the primary last."""
