"""Server-side apply, which merges a desired object into the live one and tracks the fields of each manager.

As in Kubernetes, a field that a manager stops applying is removed unless another manager also applies it. Setting a
different value for another manager's field is a conflict unless `force` is set.

Unlike in Kubernetes, only apply operations own fields. A field written by an update or another type of patch (by a
controller or `kubectl scale`, for example) has no owner, so an apply overwrites it without a conflict. Lists in
built-in kinds are merged by a single key (ports by containerPort only). Lists in custom resources are atomic.

metadata.managedFields stores each manager's fields in the FieldsV1 format, in which a field is a path of elements.
``f:NAME`` is a map key, and ``k:{"name":"x"}`` is a list item identified by its merge key. Scalars, lists without a
merge key and empty maps are atomic values.
"""

import copy
import json
from collections.abc import Iterable
from http import HTTPStatus
from typing import Any

from tiphys.local.api.errors import ApiError
from tiphys.local.api.registry import Kind
from tiphys.local.api.timestamps import now
from tiphys.local.apiserver.errors import Cause, bad_request, conflict
from tiphys.local.apiserver.patches import merge_key, strategic_merge
from tiphys.merge_patch import merge

Path = tuple[str, ...]
IDENTITY = {("f:apiVersion",), ("f:kind",), ("f:metadata",), ("f:metadata", "f:name"), ("f:metadata", "f:namespace")}


def fields_of(obj: dict[str, Any], keyed: bool) -> set[Path]:
    """Return the fields that an applied object sets, excluding identifying fields such as its name.

    If `keyed` is true, each item of a list with a merge key is a separate field. This applies only to built-in kinds,
    because lists in custom resources are atomic.
    """
    return {path for path in _leaves(obj, (), "", keyed) if path not in IDENTITY}


def _leaves(value: Any, path: Path, field: str, keyed: bool) -> Iterable[Path]:
    if isinstance(value, dict) and value:
        for name, inner in value.items():
            yield from _leaves(inner, (*path, f"f:{name}"), name, keyed)
        return
    key = merge_key(field, value) if keyed and isinstance(value, list) else None
    if key is None:
        yield path
        return
    for item in value:
        item_path = (*path, item_step(key, item))
        yield item_path
        for name, inner in item.items():
            yield from _leaves(inner, (*item_path, f"f:{name}"), name, keyed)


def item_step(key: str, item: dict[str, Any]) -> str:
    """Return the path element for a list item that is identified by a merge key."""
    return "k:" + json.dumps({key: item[key]}, separators=(",", ":"))


def to_fields_v1(paths: Iterable[Path]) -> dict[str, Any]:
    root: dict[str, Any] = {}
    for path in sorted(paths):
        node = root
        for step in path:
            node = node.setdefault(step, {})
        if path and path[-1].startswith("k:"):
            node.setdefault(".", {})
    return root


def from_fields_v1(packed: dict[str, Any]) -> set[Path]:
    paths: set[Path] = set()

    def walk(node: dict[str, Any], path: Path) -> None:
        inner = [step for step in node if step != "."]
        if path and (not inner or "." in node):
            paths.add(path)
        for step in inner:
            walk(node[step], (*path, step))

    walk(packed, ())
    return paths


def value_at(obj: Any, path: Path) -> Any:
    """Return the value at `path`, or None if the field does not exist."""
    for step in path:
        if step.startswith("k:"):
            obj = _item(obj, step)
        elif isinstance(obj, dict):
            obj = obj.get(step.removeprefix("f:"))
        else:
            return None
    return obj


def remove_at(obj: Any, path: Path) -> None:
    """Remove a field in place, along with any parent maps that become empty."""
    parents: list[tuple[Any, str]] = []
    for step in path:
        parents.append((obj, step))
        obj = value_at(obj, (step,))
        if obj is None:
            return
    for parent, step in reversed(parents):
        if step.startswith("f:"):
            del parent[step[2:]]
            if parent:
                return
        else:
            parent.remove(_item(parent, step))
            return


def format_path(path: Path) -> str:
    """Format a field path for display, for example ``.spec.containers[name="main"].image``."""
    text = ""
    for step in path:
        if step.startswith("f:"):
            text += f".{step[2:]}"
        else:
            text += "[" + ",".join(f"{key}={json.dumps(value)}" for key, value in json.loads(step[2:]).items()) + "]"
    return text


def _item(items: Any, step: str) -> Any:
    if not isinstance(items, list):
        return None
    key_values = json.loads(step[2:])
    return next((item for item in items if all(item.get(key) == value for key, value in key_values.items())), None)


def server_side_apply(
    kind: Kind, live: dict[str, Any] | None, desired: dict[str, Any], manager: str, force: bool
) -> dict[str, Any]:
    """Return the object that results from a server-side apply.

    Args:
        live: The stored object, or None if it does not exist yet. It is not modified.
        desired: The manager's complete desired configuration.
        force: Whether to take ownership of conflicting fields.

    Raises:
        ApiError: 400 if `manager` is empty or `desired` contains managedFields, or 409 on a conflict with another
            manager.
    """
    if not manager:
        raise bad_request("fieldManager is required for apply patch")
    meta = desired.get("metadata") or {}
    if not isinstance(meta, dict):
        raise bad_request(f"metadata must be an object, not {type(meta).__name__}")
    if meta.get("managedFields"):
        raise bad_request("metadata.managedFields must be nil")
    desired = {**desired, "metadata": {key: value for key, value in meta.items() if key != "managedFields"}}
    fields = fields_of(desired, keyed=not kind.custom)
    entries = copy.deepcopy((live or {}).get("metadata", {}).get("managedFields") or [])
    own_entry = next((entry for entry in entries if _is_apply_entry(entry, manager)), None)
    others = [entry for entry in entries if entry is not own_entry]
    owned = {id(entry): from_fields_v1(entry.get("fieldsV1") or {}) for entry in others}
    if live is not None:
        _resolve_conflicts(
            kind, live, desired, fields, [(entry["manager"], owned[id(entry)]) for entry in others], force
        )
    merged = _merged(kind, live, desired)
    if own_entry is not None:
        still_owned = set().union(*owned.values()) | fields
        previous_fields = from_fields_v1(own_entry.get("fieldsV1") or {})
        # Remove parents before their children, because a list item cannot be found once its merge key is removed.
        for path in sorted(previous_fields - fields - IDENTITY, key=len):
            if not any(other[: len(path)] == path for other in still_owned):
                remove_at(merged, path)
    packed_fields = to_fields_v1(fields)
    if own_entry is None or own_entry.get("fieldsV1") != packed_fields:
        new_entry = {
            "manager": manager,
            "operation": "Apply",
            "apiVersion": kind.api_version,
            "time": now(),
            "fieldsType": "FieldsV1",
            "fieldsV1": packed_fields,
        }
        others.append(new_entry)
    else:
        others.append(own_entry)
    for entry in others[:-1]:
        entry["fieldsV1"] = to_fields_v1(owned[id(entry)])
    merged["metadata"]["managedFields"] = [entry for entry in others if entry.get("fieldsV1")]
    return merged


def _is_apply_entry(entry: dict[str, Any], manager: str) -> bool:
    return entry.get("manager") == manager and entry.get("operation") == "Apply" and not entry.get("subresource")


def _resolve_conflicts(
    kind: Kind,
    live: dict[str, Any],
    desired: dict[str, Any],
    fields: set[Path],
    others: list[tuple[str, set[Path]]],
    force: bool,
) -> None:
    """Take ownership of conflicting fields if `force` is set, or raise a 409 error that lists the conflicts."""
    conflicts: list[tuple[str, Path]] = []
    for manager, paths in others:
        for path in sorted(fields & paths):
            if value_at(desired, path) != value_at(live, path) and not path[-1].startswith("k:"):
                conflicts.append((manager, path))
                if force:
                    paths.discard(path)
    if not conflicts or force:
        return
    causes = [
        Cause(format_path(path), "FieldManagerConflict", f'conflict with "{manager}"') for manager, path in conflicts
    ]
    summary = ", ".join(f"{cause.message}: {cause.field}" for cause in causes)
    plural = "conflict" if len(causes) == 1 else "conflicts"
    error = conflict(kind, live["metadata"]["name"])
    details = error.details | {
        "causes": [{"reason": cause.reason, "message": cause.message, "field": cause.field} for cause in causes]
    }
    message = f"Apply failed with {len(causes)} {plural}: {summary}"
    raise ApiError(HTTPStatus.CONFLICT, "Conflict", message, details)


def _merged(kind: Kind, live: dict[str, Any] | None, desired: dict[str, Any]) -> dict[str, Any]:
    if live is None:
        return copy.deepcopy(desired)
    if kind.custom:
        merged: dict[str, Any] = merge(live, desired)
        return merged
    return copy.deepcopy(strategic_merge(live, desired))
