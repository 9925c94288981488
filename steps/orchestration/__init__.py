"""Shared code that schedules runs, rolls them back, reports on them and starts them for incidents."""
