"""Runs a restore with the parts in `loading` and `swap`, and resumes it after an interruption."""
