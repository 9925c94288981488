"""Reads the ``name=value`` pairs with which a cluster's annotation sets the parameters of a scheduled run."""

import shlex
from collections.abc import Mapping


def annotation_values(annotations: Mapping[str, str], key: str) -> dict[str, str]:
    """Return the pairs without validating them, which the schedules do. Unbalanced quotes are kept as text."""
    text = annotations.get(key) or ""
    try:
        words = shlex.split(text)
    except ValueError:
        words = text.split()
    return {name: value for name, _, value in (word.partition("=") for word in words)}
