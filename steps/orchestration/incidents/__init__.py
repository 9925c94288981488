"""Starts at most one run per incident, unless a Tiphys run caused the disruption."""
