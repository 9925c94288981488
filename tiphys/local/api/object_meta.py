"""Generated object names and parsing of resource versions."""

from __future__ import annotations

import secrets
from collections.abc import Mapping
from typing import Any

SUFFIX_ALPHABET = "bcdfghjklmnpqrstvwxz2456789"
"""Characters for the suffix of a generated name. As in Kubernetes, vowels are excluded to avoid forming words."""


def random_suffix() -> str:
    return "".join(secrets.choice(SUFFIX_ALPHABET) for _ in range(5))


def version_of(obj: Mapping[str, Any]) -> int:
    """Return an object's `resourceVersion` as an integer. On the local API server, resource versions are counters."""
    return int(obj["metadata"].get("resourceVersion") or 0)
