"""Finds the sessions and Routers that stall applications while every member is ONLINE, and the cure for each."""
