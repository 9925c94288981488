"""Restores a physical backup into a new cluster through the operator's `initDB.clone`."""
