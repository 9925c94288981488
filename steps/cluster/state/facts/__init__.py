"""Collects the values that the checks in `steps.cluster.health` judge."""
