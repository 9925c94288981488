"""Removes the secondary indexes of a large table while its rows are inserted, because a sorted build is faster."""

from __future__ import annotations

from collections.abc import Mapping

from steps.backups.loading.indexes import MAX_BYTES, MIN_BYTES, split_definition
from steps.clients.mysql.connection import Connection, query, refuses_statement
from steps.clients.mysql.tokens import Name
from steps.core.log import log


class RemovedIndexes:
    """The indexes that are removed from staged tables. Call `add_back` before any other DDL, and after the last rows.

    Args:
        row_bytes: The size of the INSERT statements for each table.
    """

    def __init__(self, connection: Connection, staging: Mapping[str, str], row_bytes: Mapping[Name, int]) -> None:
        self._connection, self._staging = connection, staging
        self._large = {name for name, size in row_bytes.items() if MIN_BYTES <= size <= MAX_BYTES}
        self.pending: list[str] = []

    def remove(self, name: Name) -> None:
        """Remove a table's indexes, if it is large and this is the first call for it."""
        import mysql.connector

        if name not in self._large:
            return
        self._large.remove(name)
        table = Name(self._staging[name.schema], name.table).sql
        parts = split_definition(str(query(self._connection, f"SHOW CREATE TABLE {table}")[0][1]))
        drops = [*(f"DROP FOREIGN KEY {key}" for key in parts.foreign), *(f"DROP KEY {key}" for key in parts.keys)]
        if not drops:
            return
        try:
            query(self._connection, f"ALTER TABLE {table} {', '.join(drops)}")
        except mysql.connector.Error as error:
            if refuses_statement(error):
                return  # A foreign key of another table needs one of the indexes.
            raise
        for definitions in filter(None, (parts.keys, parts.foreign)):
            self.pending.append(f"ALTER TABLE {table} ADD {', ADD '.join(definitions.values())}")
        log("indexes-deferred", table=str(name), indexes=len(parts.keys))

    def add_back(self) -> None:
        while self.pending:
            query(self._connection, self.pending.pop(0))
