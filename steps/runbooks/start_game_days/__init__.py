"""Starts the scheduled game days. It runs the step of `start-for-clusters`."""
