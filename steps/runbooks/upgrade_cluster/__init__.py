"""The `upgrade-cluster` runbook, which changes the MySQL version and rolls back if the new version fails to start."""
