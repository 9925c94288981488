"""The `archive-binlogs` runbook, which copies every committed transaction of a cluster to S3 within seconds."""
