"""Measures a schema change on a scratch server, as the server and a writing application see it."""
