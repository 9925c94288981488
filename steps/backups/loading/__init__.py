"""Loads a dump into a cluster, and resumes after an interruption."""
