"""The proxy that makes an S3 gateway over a volume safe for backups. See docs/backup-volume.md."""
