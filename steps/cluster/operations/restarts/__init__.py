"""Restarts and changes of the primary that keep the group's quorum."""
