"""Starts runs for the clusters that have opted in to a schedule."""
