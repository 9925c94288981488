"""What the benchmarks of the binlog archive share."""
