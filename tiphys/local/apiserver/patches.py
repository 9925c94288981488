"""The supported patch types: JSON merge patch (RFC 7396), JSON patch (RFC 6902) and strategic merge patch.

Strategic merge patch merges list items by key. The keys come from `patchMergeKey` in the Kubernetes API types. The
supported directives are ``$patch: delete|replace|merge``, ``$deleteFromPrimitiveList/FIELD``, ``$retainKeys`` and
``$setElementOrder/FIELD``.
"""

import copy
from typing import Any

import jsonpatch
import jsonpointer

from tiphys.local.api.registry import Kind
from tiphys.local.apiserver.errors import bad as bad_field
from tiphys.local.apiserver.errors import bad_request, invalid, unsupported_media
from tiphys.merge_patch import merge

MERGE = "application/merge-patch+json"
JSON = "application/json-patch+json"
STRATEGIC = "application/strategic-merge-patch+json"
APPLY = "application/apply-patch+yaml"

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


def patched(kind: Kind, obj: dict[str, Any], media: str, patch: Any) -> dict[str, Any]:
    """Return a patched copy of an object.

    Raises:
        ApiError: 400 if the patch is malformed, 422 if it cannot be applied, or 415 if the kind does not support the
            patch type.
    """
    if media == JSON:
        return _json_patch(kind, obj, patch)
    if not isinstance(patch, dict):
        raise bad_request(f"a {media} body must be an object, not {type(patch).__name__}")
    if media == MERGE:
        merged: dict[str, Any] = merge(obj, patch)
        return merged
    if media == STRATEGIC and not kind.custom:
        return strategic_merge(obj, patch)
    raise unsupported_media(media, [JSON, MERGE, APPLY] if kind.custom else [JSON, MERGE, STRATEGIC, APPLY])


def _json_patch(kind: Kind, obj: dict[str, Any], patch: Any) -> dict[str, Any]:
    if not isinstance(patch, list):
        raise bad_request(f"a {JSON} body must be a list of operations, not {type(patch).__name__}")
    name = obj["metadata"]["name"]
    try:
        changed = jsonpatch.JsonPatch(patch).apply(obj)
    except (jsonpatch.JsonPatchConflict, jsonpatch.JsonPatchTestFailed, jsonpointer.JsonPointerException) as error:
        # As in Kubernetes, a well-formed patch that cannot be applied results in 422.
        raise invalid(kind, name, [bad_field("patch", "", f"the JSON patch cannot be applied: {error}")]) from error
    except (jsonpatch.JsonPatchException, TypeError, KeyError, ValueError) as error:
        raise bad_request(f"invalid JSON patch: {error}") from error
    if not isinstance(changed, dict) or not isinstance(changed.get("metadata"), dict):
        raise bad_request("the result of the JSON patch must be an object with metadata")
    return changed


def merge_key(field: str, *lists: object) -> str | None:
    """Return the merge key for the items of a list field, or None if the list is atomic."""
    candidates = _KEYS.get(field, ())
    items = [item for values in lists if isinstance(values, list) for item in values]
    if not items or not all(isinstance(item, dict) for item in items):
        return None
    named = [item for item in items if item != {"$patch": "replace"}]
    return next((key for key in candidates if all(key in item for item in named)), None)


def strategic_merge(target: dict[str, Any], patch: dict[str, Any]) -> dict[str, Any]:  # noqa: C901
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
