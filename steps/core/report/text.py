"""Formatting of counts and lists of names in messages."""

from __future__ import annotations

from collections.abc import Sequence

MAX_NAMES = 20


def counted(number: int, noun: str) -> str:
    """Format a count with its noun, such as "0 rows", "1 row" or "1,200 rows"."""
    return f"{number:,} {noun}{'' if number == 1 else 's'}"


def join_names(names: Sequence[str], most: int = MAX_NAMES) -> str:
    """Join names with commas for a message, showing at most `most` of them, as in "a, b and 3 more"."""
    return ", ".join(names[:most]) + (f" and {len(names) - most} more" if len(names) > most else "")
