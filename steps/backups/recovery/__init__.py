"""Point-in-time recovery, which replays the binlog archive on a restored backup."""
