"""Preserves the foreign keys that point to swapped tables from tables outside the swap.

After RENAME TABLE, such a key points to the old table. The swap therefore records the key beforehand, and drops and
recreates it while the tables are locked. Both statements change only metadata.
"""

import json
from collections.abc import Collection, Iterable
from dataclasses import replace
from typing import NamedTuple

lazy import mysql.connector

from steps.backups.dump_format.table_definition import read_exact_definition
from steps.backups.swap.catalog import Catalog, read_catalog
from steps.backups.swap.displaced_tables import Move
from steps.backups.swap.staging import ForeignKey, Name, TemporaryNames, foreign_keys, qualified
from steps.clients.mysql.connection import Connection, query, quoted, refuses_statement
from steps.cluster.destruction.gate import Tables, destroy

KEPT, LOST = "child-key", "lost-key"
"""The values of `Move.kind` for foreign keys that point from other tables to the swapped tables.

`KEPT` marks a key that still exists before the swap. `LOST` marks a key that was dropped along with its parent table.
"""

_INDEXES = (
    "SELECT index_name FROM information_schema.statistics WHERE table_schema = %s AND table_name = %s"
    " AND column_name = %s AND seq_in_index = 1 AND non_unique"
)


class ChildKey(NamedTuple):
    child: Name
    key: ForeignKey

    def __str__(self) -> str:
        return f"{self.key.name} of {'.'.join(self.child)}"

    def move(self, connection: Connection, kind: str) -> Move:
        """Return the statements that drop and recreate the foreign key.

        ADD FOREIGN KEY would rebuild an index that MySQL generated for an earlier key. To prevent the rebuild, the
        statement also renames the index to its own name, which marks the index as user-defined.
        """
        indexes = query(connection, _INDEXES, [*self.child, self.key.columns[0]])
        kept = "".join(f", RENAME INDEX {quoted(name)} TO {quoted(name)}" for (name,) in indexes)
        alter = f"ALTER TABLE {qualified(self.child)}"
        away = f"{alter} DROP FOREIGN KEY {quoted(self.key.name)}"
        back = f"{alter} ADD {self.key}{kept}, ALGORITHM=INPLACE"
        return Move(kind, self.child[0], json.dumps([self.child[1], self.key.name]), away, back)


def child_of(move: Move) -> Name:
    return move.schema, json.loads(move.name)[0]


def read_child_keys(connection: Connection, parents: Collection[Name]) -> list[ChildKey]:
    """Return the foreign keys that point from other tables to `parents`. The parent tables do not have to exist."""
    references = read_catalog(connection, {schema for schema, _ in parents}).references if parents else frozenset()
    return [
        ChildKey(child, key)
        for child in sorted({item.child for item in references if item.parent in parents and item.child not in parents})
        for key in foreign_keys(child[0], read_exact_definition(connection, *child))
        if key.parent in parents
    ]


def add_missing(connection: Connection, moves: Iterable[Move], catalog: Catalog) -> None:
    """Recreate the foreign keys saved in `moves` that are missing from their tables. The tables must be locked."""
    present = {(item.child, item.name.lower()) for item in catalog.references}
    for move in moves:
        child, name = child_of(move), json.loads(move.name)[1]
        if child in catalog.tables and (child, name.lower()) not in present:
            query(connection, move.back)


def rehearse(connection: Connection, item: ChildKey, names: TemporaryNames) -> str:
    """Test whether a foreign key can refer to the staged parent table. Return the server's error, or "".

    The test uses an empty copy of the child table.
    """
    parent = names.staged(item.key.parent)
    name = parent[0], names.of("probe", "")
    probe = qualified(name)
    destroy(Tables(connection, [name]), names.proof)
    problem = ""
    try:
        query(connection, f"CREATE TABLE {probe} LIKE {qualified(item.child)}")
        query(connection, f"ALTER TABLE {probe} ADD {replace(item.key, name=names.of('probe', ''), parent=parent)}")
    except mysql.connector.Error as error:
        if not refuses_statement(error):
            raise
        problem = str(error)
    destroy(Tables(connection, [name]), names.proof)
    return problem
