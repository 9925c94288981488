"""The full health check of a cluster and its backups, with its reports and metrics."""
