"""Checks a restored backup against its manifest, its source and the user's queries, and reports the verdict."""
