"""The binlog archive: its events, its pieces in S3, and the way from a backup to a moment."""
