"""The restore runbook: a resumable restore of a cluster, schemas or tables from a backup."""
