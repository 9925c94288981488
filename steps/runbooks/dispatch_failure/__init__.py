"""Starts an incident report for a failed server."""
