"""The storage of a binlog archive in S3."""
