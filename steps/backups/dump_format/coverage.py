"""Determines which objects a dump's filters left out, so that a restore with `replace` leaves them in place."""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from steps.backups.dump_format.manifest import Manifest
from steps.backups.dump_format.server_schema import Selection
from steps.clients.mysql.connection import QUOTED_NAME, quoted, unquoted

_SHELL_OPTIONS = {
    "table": "Tables",
    "function": "Routines",
    "procedure": "Routines",
    "library": "Libraries",
    "event": "Events",
    "trigger": "Triggers",
}
"""The word that stands for each kind of object in MySQL Shell's filter options, such as ``excludeRoutines``."""

_NAME_PART = re.compile(rf"{QUOTED_NAME}|[^.`]+")


@dataclass(frozen=True)
class Coverage:
    """The filters of a dump. The default value describes a complete dump.

    Attributes:
        selection: The `include` and `exclude` patterns of a Tiphys backup.
        limited: Kinds of objects of which the dump covers only those that it contains.
        excluded: The kind and the lowercase name parts of each object that was excluded by name.
        contents: The kind and the quoted, qualified name of each object in the dump.
    """

    selection: Selection = field(default_factory=Selection)
    limited: frozenset[str] = frozenset()
    excluded: frozenset[tuple[str, ...]] = frozenset()
    contents: frozenset[tuple[str, str]] = frozenset()

    @classmethod
    def of(cls, instance: Mapping[str, Any], manifest: Manifest | None, objects: Iterable[tuple[str, str]]) -> Coverage:
        """Read the filters from ``@.json`` and ``tiphys.json``. `objects` is consumed only if there are filters."""
        options = instance.get("options") or {}
        limited, excluded = set(), set()
        for kind, word in _SHELL_OPTIONS.items():
            only_tables = instance.get("origin") == "dumpTables" and kind != "trigger"
            if only_tables or options.get(f"include{word}") or not options.get(word.lower(), True):
                limited.add(kind)
            for name in options.get(f"exclude{word}") or ():
                parts = (unquoted(part) if part[0] == "`" else part for part in _NAME_PART.findall(name.lower()))
                excluded.add((kind, *parts))
        selection = Selection(manifest.include, manifest.exclude) if manifest else Selection()
        excluded |= {("table", *name.lower().split(".", 1)) for name in (manifest.omitted if manifest else ())}
        if not (limited or excluded or selection.include or selection.exclude):
            return COMPLETE
        return cls(selection, frozenset(limited), frozenset(excluded), frozenset(objects))

    def contains(self, kind: str, schema: str, name: str) -> bool:
        """Return whether a dump with filters has this object. The result is always false for a complete dump."""
        return (kind, f"{quoted(schema)}.{quoted(name)}") in self.contents

    def leaves_out(self, kind: str, schema: str, name: str, table: str = "") -> bool:
        """Return whether the filters leave an object out. The kind `table` includes views; a trigger needs `table`."""
        if self.contains(kind, schema, name) or (kind == "table" and self.contains("view", schema, name)):
            return False
        path = tuple(part.lower() for part in (kind, schema, table, name) if part)
        if kind in self.limited or path in self.excluded or path[:3] in self.excluded:
            return True
        if kind == "table":
            return not self.selection.table(schema, name)
        return kind != "trigger" and not self.selection.whole_schema(schema)


COMPLETE = Coverage()
