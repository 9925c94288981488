"""Filters changes by the options `--table` and `--kind`."""

import re
from collections.abc import Sequence

import click

from steps.clients.mysql.name_pattern import NamePattern, suggestion
from tiphys.binlogs.summary import Change

ROW_KINDS = ("insert", "update", "delete")
_KINDS = (*ROW_KINDS, "ddl", "dml", "create", "alter", "drop", "truncate", "rename", "grant", "revoke")


def parse_kinds(values: Sequence[str]) -> frozenset[str]:
    """Parse the values of `--kind`. Lists, plurals and uppercase are accepted."""
    kinds: set[str] = set()
    for word in re.split(r"[\s,|]+", " ".join(values).strip(" ,")) if values else ():
        if (kind := word.lower().removesuffix("s")) not in _KINDS:
            raise click.UsageError(
                f"--kind={word} is not a kind of change. Use {', '.join(_KINDS)}.{suggestion([word], _KINDS)}"
            )
        kinds |= set(ROW_KINDS) if kind == "dml" else {kind}
    return frozenset(kinds)


class ChangeFilter:
    """Selects changes by table and by kind. Without patterns all tables match, and without kinds all kinds match."""

    def __init__(self, tables: Sequence[str] = (), kinds: frozenset[str] = frozenset()) -> None:
        self._patterns, self._kinds = [NamePattern(text.lower()) for text in tables], kinds
        self._known: dict[Change, bool] = {}

    def __contains__(self, change: Change) -> bool:
        if change not in self._known:
            self._known[change] = self._has_kind(change.kind) and self.has_table(change)
        return self._known[change]

    def has_table(self, change: Change) -> bool:
        kind, name = change
        if self._patterns and name.schema and not name.table and kind != "drop":
            # DROP SCHEMA affects every table in the schema. Other schema statements match only patterns like `shop.*`.
            return any(pattern.has_table(name.schema.lower(), "") for pattern in self._patterns)
        return not self._patterns or any(map(name.matches, self._patterns))

    def _has_kind(self, kind: str) -> bool:
        return not self._kinds or kind in self._kinds or ("ddl" in self._kinds and kind not in (*ROW_KINDS, "empty"))
