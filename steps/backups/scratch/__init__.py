"""Scratch clusters, into which a backup is restored for a verification or a table recovery."""
