"""Ends the sessions that stall a cluster."""
