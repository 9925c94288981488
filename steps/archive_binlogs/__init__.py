"""Runbook `archive-binlogs`: every committed transaction of a cluster in S3 within seconds."""
