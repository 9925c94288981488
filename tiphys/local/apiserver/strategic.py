"""Strategic merge patch, which extends JSON merge patch by merging list items by key.

The merge keys come from `patchMergeKey` in the Kubernetes API types. The supported directives are
``$patch: delete|replace|merge``, ``$deleteFromPrimitiveList/FIELD``, ``$retainKeys`` and ``$setElementOrder/FIELD``.
"""

from __future__ import annotations

import copy
from typing import Any

from tiphys.local.apiserver.errors import bad_request

_KEYS: dict[str, tuple[str, ...]] = {
    "containers": ("name",),
    "initContainers": ("name",),
    "ephemeralContainers": ("name",),
    "env": ("name",),
    "volumes": ("name",),
    "volumeMounts": ("mountPath",),
    "volumeDevices": ("devicePath",),
    "ports": ("containerPort", "port"),
    "conditions": ("type",),
    "addresses": ("type",),
    "ownerReferences": ("uid",),
    "imagePullSecrets": ("name",),
    "hostAliases": ("ip",),
    "topologySpreadConstraints": ("topologyKey",),
    "resourceClaims": ("name",),
    "secrets": ("name",),
    "readinessGates": (),
}
"""Candidate merge keys for each list field.

The first candidate that is present in every list item is used. If a field has no candidates (an empty tuple), its list
is replaced instead of merged.
"""

_SETS = frozenset(("finalizers",))
"""Lists of scalars that are merged as sets."""


def merge_key(field: str, *lists: object) -> str | None:
    """Return the merge key for the items of a list field, or None if the list is atomic."""
    candidates = _KEYS.get(field, ())
    items = [item for values in lists if isinstance(values, list) for item in values]
    if not items or not all(isinstance(item, dict) for item in items):
        return None
    named = [item for item in items if item != {"$patch": "replace"}]
    return next((key for key in candidates if all(key in item for item in named)), None)


def strategic_merge(target: dict[str, Any], patch: dict[str, Any]) -> dict[str, Any]:
    """Return the result of applying a strategic merge patch to `target`, which is not modified.

    Raises:
        ApiError: 400 if the patch contains an unknown directive.
    """
    directive = patch.get("$patch")
    if directive == "replace":
        return {key: copy.deepcopy(value) for key, value in patch.items() if key != "$patch"}
    if directive == "delete":
        return {}
    if directive not in (None, "merge"):
        raise bad_request(f"unknown $patch directive {directive!r}; expected delete, merge or replace")
    merged = dict(target)
    if "$retainKeys" in patch:
        retained = set(patch["$retainKeys"])
        merged = {key: value for key, value in merged.items() if key in retained}
    for key, value in patch.items():
        if key in ("$patch", "$retainKeys") or key.startswith("$setElementOrder/"):
            continue
        if key.startswith("$deleteFromPrimitiveList/"):
            field = key.split("/", 1)[1]
            merged[field] = [item for item in merged.get(field) or [] if item not in value]
        elif key.startswith("$"):
            raise bad_request(f"unknown directive {key!r} in a strategic merge patch")
        elif value is None:
            merged.pop(key, None)
        elif isinstance(value, dict):
            old = merged.get(key)
            merged[key] = strategic_merge(old if isinstance(old, dict) else {}, value)
        elif isinstance(value, list):
            merged[key] = _merge_list(key, merged.get(key), value)
        else:
            merged[key] = value
    for key, order in patch.items():
        if key.startswith("$setElementOrder/"):
            _reorder(merged, key.split("/", 1)[1], order)
    return merged


def _merge_list(field: str, old: Any, patch: list[Any]) -> list[Any]:
    merged: list[Any] = list(old) if isinstance(old, list) else []
    if {"$patch": "replace"} in patch:
        return [copy.deepcopy(item) for item in patch if item != {"$patch": "replace"}]
    if field in _SETS:
        return merged + [item for item in patch if item not in merged]
    key = merge_key(field, merged, patch)
    if key is None:
        return copy.deepcopy(patch)
    for item in patch:
        position = next((index for index, existing in enumerate(merged) if existing.get(key) == item.get(key)), None)
        if item.get("$patch") == "delete":
            if position is not None:
                del merged[position]
        elif position is None:
            merged.append(strategic_merge({}, item))
        else:
            merged[position] = strategic_merge(merged[position], item)
    return merged


def _reorder(merged: dict[str, Any], field: str, order: list[Any]) -> None:
    """Sort a list by a `$setElementOrder` directive. Items that the directive omits go last, in their current order."""
    items = merged.get(field)
    if not isinstance(items, list):
        return
    key = merge_key(field, items, [entry for entry in order if isinstance(entry, dict)])
    if key is None:
        positions = {value: position for position, value in enumerate(order) if isinstance(value, str)}
        merged[field] = sorted(
            items, key=lambda item: positions.get(item, len(positions)) if isinstance(item, str) else 0
        )
        return
    ranks = {entry[key]: position for position, entry in enumerate(order) if key in entry}
    merged[field] = sorted(items, key=lambda item: ranks.get(item[key], len(ranks)))
