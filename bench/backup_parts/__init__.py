"""What the benchmarks of backups and restores share."""
