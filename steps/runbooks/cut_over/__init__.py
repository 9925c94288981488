"""Ends a move by transferring the writes from the source to the cluster."""
