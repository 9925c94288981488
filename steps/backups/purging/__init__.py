"""Finds the binary log files that the members of a cluster can purge."""
