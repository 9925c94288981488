"""Formats an install plan as unified YAML diffs, with Secret values hidden."""

import difflib
from collections.abc import Iterator
from typing import Any

from tiphys.clients.objects import without_server_fields
from tiphys.install.plan import CHANGE, CREATE, DELETE, Change
from tiphys.yaml_text import as_yaml

_SIGN = {CREATE: "+", CHANGE: "~", DELETE: "-"}


def lines(changes: list[Change], *, whole: bool = False) -> Iterator[str]:
    """Yield the lines of a diff of the planned changes.

    Objects that are created or deleted are shown by name only, unless `whole` is set.
    """
    for change in changes:
        if change.action not in _SIGN:
            continue
        yield f"{_SIGN[change.action]} {change.name} ({_describe(change)})"
        if change.action == CHANGE or whole:
            yield from (f"    {line}" for line in _unified(change))


def _describe(change: Change) -> str:
    return {CREATE: "new", DELETE: "no longer part of Tiphys"}.get(change.action, "changes")


def _unified(change: Change) -> Iterator[str]:
    before = _text(change.before) if change.before else []
    after = _text(change.after) if change.after else []
    difference = list(difflib.unified_diff(before, after, n=2, lineterm=""))
    # Skip the `---` and `+++` header lines of the unified diff.
    yield from difference[2:]
    if not difference:
        yield "(no values change; Tiphys becomes the manager of these fields)"


def _text(manifest: dict[str, Any]) -> list[str]:
    document = without_server_fields(manifest)
    if manifest["kind"] == "Secret":
        for part in ("data", "stringData"):
            document[part] = dict.fromkeys(document.get(part) or {}, "(not shown)")
    return as_yaml(document).splitlines()
