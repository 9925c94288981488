"""Formatting of counts and lists of names in messages."""

from __future__ import annotations


def counted(number: int, noun: str) -> str:
    """Format a count with its noun, such as "0 rows", "1 row" or "1,200 rows"."""
    return f"{number:,} {noun}{'' if number == 1 else 's'}"
