"""Copies a running server into a cluster, which then follows it."""
