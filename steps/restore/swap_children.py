"""Foreign keys from tables that stay to tables that are swapped.

RENAME TABLE makes such a key follow the old table. The swap records it first, and then drops it and adds it again while
it holds the locks. Both statements change only metadata.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Iterable
from dataclasses import replace
from typing import Any, NamedTuple

from steps.dumps.table_definition import read_exact_definition
from steps.mysql.connection import query, quoted, refuses_statement
from steps.restore.displaced_tables import Move
from steps.restore.staging import ForeignKey, Name, TemporaryNames, foreign_keys, qualified
from steps.restore.swap_catalog import Catalog, read_catalog

KEPT, LOST = "child-key", "lost-key"
"""The kinds of recorded keys: those that exist before the swap, and those that were dropped with their parent."""

_INDEXES = (
    "SELECT index_name FROM information_schema.statistics WHERE table_schema = %s AND table_name = %s"
    " AND column_name = %s AND seq_in_index = 1 AND non_unique"
)


class ChildKey(NamedTuple):
    child: Name
    key: ForeignKey

    def __str__(self) -> str:
        return f"{self.key.name} of {'.'.join(self.child)}"

    def move(self, connection: Any, kind: str) -> Move:
        """Return the statements that drop the key and add it again.

        ADD FOREIGN KEY rebuilds an index that MySQL generated for an earlier key. Renaming the index to its own name
        marks it as explicit, which prevents that.
        """
        indexes = query(connection, _INDEXES, [*self.child, self.key.columns[0]])
        kept = "".join(f", RENAME INDEX {quoted(name)} TO {quoted(name)}" for (name,) in indexes)
        alter = f"ALTER TABLE {qualified(self.child)}"
        away = f"{alter} DROP FOREIGN KEY {quoted(self.key.name)}"
        back = f"{alter} ADD {self.key}{kept}, ALGORITHM=INPLACE"
        return Move(kind, self.child[0], json.dumps([self.child[1], self.key.name]), away, back)


def child_of(move: Move) -> Name:
    return move.schema, json.loads(move.name)[0]


def read_child_keys(connection: Any, parents: Collection[Name]) -> list[ChildKey]:
    """Return the foreign keys that other tables have to `parents`, which need not exist."""
    references = read_catalog(connection, {schema for schema, _ in parents}).references if parents else frozenset()
    return [
        ChildKey(child, key)
        for child in sorted({item.child for item in references if item.parent in parents and item.child not in parents})
        for key in foreign_keys(child[0], read_exact_definition(connection, *child))
        if key.parent in parents
    ]


def add_missing(connection: Any, moves: Iterable[Move], catalog: Catalog) -> None:
    """Add the recorded keys that their tables lack. The tables must be locked."""
    present = {(item.child, item.name.lower()) for item in catalog.references}
    for move in moves:
        child, name = child_of(move), json.loads(move.name)[1]
        if child in catalog.tables and (child, name.lower()) not in present:
            query(connection, move.back)


def rehearse(connection: Any, item: ChildKey, names: TemporaryNames) -> str:
    """Try a key between an empty copy of its child and the staged parent. Return the server's error, if any."""
    import mysql.connector

    parent = names.staged(item.key.parent)
    probe = qualified((parent[0], names.of("probe", "")))
    query(connection, f"DROP TABLE IF EXISTS {probe}")
    problem = ""
    try:
        query(connection, f"CREATE TABLE {probe} LIKE {qualified(item.child)}")
        query(connection, f"ALTER TABLE {probe} ADD {replace(item.key, name=names.of('probe', ''), parent=parent)}")
    except mysql.connector.Error as error:
        if not refuses_statement(error):
            raise
        problem = str(error)
    query(connection, f"DROP TABLE IF EXISTS {probe}")
    return problem
