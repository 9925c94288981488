"""Compares the tables of a group's members at the same GTID set."""
