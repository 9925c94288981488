"""Shared setup for the tests and benchmarks."""

from pathlib import Path

PROJECT = Path(__file__).parents[2]
PACKAGES = ("eventsources", "sensors", "steps", "tiphys", "workflows")
"""The root of the checkout."""
