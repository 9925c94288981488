"""Reads a SQL file and loads it into a server, directly or through a scratch server."""
