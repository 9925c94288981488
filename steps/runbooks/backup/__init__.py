"""The backup runbook, which writes a consistent dump of a cluster to S3, either directly or through the operator."""
