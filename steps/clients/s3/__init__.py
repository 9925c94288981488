"""S3 client for the backup bucket."""
