"""Writes a consistent dump of a running server."""
