"""Reads nested values from JSON documents, such as Kubernetes objects."""

from collections.abc import Iterator
from typing import Any


def lookup(value: Any, *keys: str) -> Any:
    """Return a nested field, or None if it or one of its parents is missing."""
    for key in keys:
        value = value.get(key) if isinstance(value, dict) else None
    return value


def walk(value: Any, path: str = "") -> Iterator[tuple[str, Any]]:
    """Yield every nested value with its path, such as ``podSpec.containers[].image``."""
    yield path, value
    if isinstance(value, dict):
        for key, item in value.items():
            yield from walk(item, f"{path}.{key}" if path else key)
    elif isinstance(value, list):
        for item in value:
            yield from walk(item, f"{path}[]")
