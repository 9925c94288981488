"""Cluster locks, which keep runs from changing a cluster at the same time, and the journal of lock holders."""
