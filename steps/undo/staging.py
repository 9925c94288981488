"""Loads row images into staging tables, so that MySQL can compare them with the live rows.

Rows are staged inside a transaction that is then rolled back. They are never committed, logged or replicated.
"""

from collections.abc import Iterator, Sequence

import mysql.connector

from steps.clients.mysql.binlog.row_images import packed
from steps.clients.mysql.binlog.rows import PARTIAL_UPDATE
from steps.clients.mysql.connection import quoted
from steps.clients.mysql.tokens import Name
from steps.cluster.destruction.work_tables import SCHEMA
from steps.undo.definitions import Column
from steps.undo.images import INSERT, EventWriter, Projection, bitmap
from steps.undo.server import Server
from steps.undo.store import NetChange, Table

ID = "`tiphys change`"
"""Primary key column of a staging table.

Its value is the change's ID for an old row image, and the negated ID for a new row image.
"""
_EXACT_BIT_LENGTHS, _VECTOR_DIMENSIONS = b"\1\0", b"\x0d"
_BIGINT, _BLOB = (8, b""), (252, b"\2")
_ROW_TOO_LARGE = 1118


def table_map(flags: bytes, name: Name, types: Sequence[tuple[int, bytes]], columns: Sequence[Column]) -> bytes:
    """Return the body of a table map event without the table ID. `types` has each column's type code and metadata."""
    names = b"".join(packed(len(part.encode())) + part.encode() + b"\0" for part in name)
    codes, metadata = bytes(code for code, _ in types), b"".join(part for _, part in types)
    nullable = bitmap(range(len(columns)), len(types))
    body = flags + names + packed(len(codes)) + codes + packed(len(metadata)) + metadata + nullable
    vectors = [int(column.type[len("vector(") : -1]) for column in columns if column.kind == "vector"]
    # MySQL requires the dimensions of VECTOR columns in the optional metadata of the table map event.
    if dimensions := b"".join(map(packed, vectors)):
        body += _VECTOR_DIMENSIONS + packed(len(dimensions)) + dimensions
    return body


class Staging:
    """A staging table with the column types of one live table, but without its constraints or generated columns."""

    def __init__(self, server: Server, writer: EventWriter, table: Table) -> None:
        self._server, self._writer, self.table = server, writer, table
        definition = table.definition
        name = Name(SCHEMA, f"{server.progress.table}_{table.number}")
        self.sql, self._count = name.sql, len(definition.columns)
        columns = list(definition.columns)
        types = list(zip(table.layout.types, table.layout.metadata, strict=True))[: self._count]
        try:
            self._create(columns)
        except mysql.connector.Error as error:
            if error.errno != _ROW_TOO_LARGE:
                raise
            # The row has no room for the ID. TEXT needs less room than a long VARCHAR, and its images are the same.
            for at, (column, width) in enumerate(zip(definition.columns, table.layout.columns or (), strict=False)):
                if column.kind in ("varchar", "varbinary") and width.prefix == 2:
                    columns[at], types[at] = column._replace(type="text" if column.collation else "blob"), _BLOB
            self._create(columns)
        self._map = table_map(_EXACT_BIT_LENGTHS, name, [*types, _BIGINT], columns)
        self._all = table.projection(range(self._count))
        self._keys = self._all
        unique = [part for index in definition.indexes if index.unique for part in index.parts]
        if all(part.column for part in unique):
            keys: list[Column] = [part.column for part in unique if part.column]
            keys += [column for key in definition.parents for column in definition.checked_with(key)]
            keys += [column for key in definition.children for column in definition.named(key.parent_columns)]
            self._keys = table.projection(definition.positions(keys))

    def _create(self, columns: Sequence[Column]) -> None:
        definitions = ", ".join(
            f"{quoted(column.name)} {column.type}{f' COLLATE {column.collation}' if column.collation else ''} NULL"
            for column in columns
        )
        self._server.run(f"CREATE TABLE {self.sql} ({definitions}, {ID} BIGINT NOT NULL PRIMARY KEY) ENGINE=InnoDB")

    def load(self, changes: Sequence[NetChange], *, whole: bool = False) -> None:
        """Insert row images into the staging table. Unless `whole` is set, old images have only their key columns."""
        self._server.send(self._statements(changes, self._all if whole else self._keys))

    def _statements(self, changes: Sequence[NetChange], old: Projection) -> Iterator[bytes]:
        size, statements = self._count + 1, self._writer.statements
        images = (
            (self._all, [(-change.id, change.new) for change in changes if change.new]),
            (old, [(change.id, change.old) for change in changes if change.old]),
        )
        for projection, rows in images:
            columns, read = bitmap([*projection.positions, self._count], size), projection.read
            keyed = (read(image)[0] + number.to_bytes(8, "little", signed=True) for number, image in rows)
            yield from statements(self._map, INSERT, size, columns, keyed)
        key = bitmap([self._count], size)
        for change in changes:
            if change.patch:
                row = b"\0" + (-change.id).to_bytes(8, "little", signed=True) + change.patch[len(key) :]
                yield from statements(self._map, PARTIAL_UPDATE, size, key + change.patch[: len(key)], [row])

    def live_join(self, staged: str, live: str) -> str:
        """Return the SQL fragment `TABLE ON CONDITION` that joins a staged row to the live row with the same key."""
        key = self.table.definition.key
        assert key
        # Ignore key prefix lengths, because comparing prefixes with LEFT() would keep MySQL from using the index.
        parts = (part._replace(length=None) for part in key.parts)
        condition = " AND ".join(part.matches(live, part.of(staged)) for part in parts)
        return f"{self.table.name.sql} {live} ON {condition}"
