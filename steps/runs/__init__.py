"""What several runbooks do with runs: schedule them, roll them back, report on them and start them for incidents."""
