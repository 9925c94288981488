"""Shared setup for the tests and benchmarks."""

from pathlib import Path

PROJECT = Path(__file__).parents[2]
"""The root of the checkout."""
