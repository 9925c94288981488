"""JSON merge patch (RFC 7396), in which null removes a key and lists are replaced."""

import copy
from typing import Any


def merge(target: Any, patch: Any) -> Any:
    """Return the result of applying a JSON merge patch to `target`, which is not modified."""
    if not isinstance(patch, dict):
        return copy.deepcopy(patch)
    merged = dict(target) if isinstance(target, dict) else {}
    for key, value in patch.items():
        if value is None:
            merged.pop(key, None)
        else:
            merged[key] = merge(merged.get(key), value)
    return merged
