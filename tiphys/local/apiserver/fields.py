"""Field sets in the FieldsV1 format, which server-side apply stores in metadata.managedFields.

A field is a path of elements. ``f:NAME`` is a map key, and ``k:{"name":"x"}`` is a list item identified by its merge
key. Scalars, lists without a merge key and empty maps are atomic values.
"""

from __future__ import annotations

import json
from collections.abc import Iterable
from typing import Any

from tiphys.local.apiserver.strategic import merge_key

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
