"""Detects DDL that replaced or altered a table after a snapshot was taken.

MySQL reports a rebuilt table with error 1412, but not swapped tables, exchanged partitions or an instant ALTER TABLE.
"""

import re
import time
from collections import defaultdict
from collections.abc import Iterable
from contextlib import closing
from typing import Any

from steps.backups.dump_format.columns import as_text
from steps.backups.dumping.watchdog import SnapshotLost
from steps.clients.mysql.connection import Connection, query, quoted
from steps.clients.mysql.error_numbers import suppress_mysql

Table = tuple[str, str]
Storage = frozenset[tuple[Any, ...]]
Versions = dict[Table, tuple[list[bytes], Storage]]

READ_TO_CHECK_RATIO = 10
"""Minimum ratio of reading time to checking time. A check scans all of InnoDB's tables, so small tables share one."""

_STORAGE = "SELECT name, t.* FROM information_schema.innodb_tables t"
_ENCODED = re.compile(r"@(?:[0-9a-f]{4}|..)")
"""Matches an escaped character, such as ``@002d``, in the file name encoding that InnoDB uses for table names."""
_NO_SUCH_TABLE = frozenset({1049, 1146})


def read_storage(connection: Connection, tables: Iterable[Table]) -> dict[Table, Storage]:
    """Return InnoDB's IDs and row versions for each table and its partitions.

    Tables whose names differ only in case or in special characters share one result.
    """
    storage: dict[tuple[str, ...], set[tuple[Any, ...]]] = defaultdict(set)
    for row in query(connection, _STORAGE):
        parts = as_text(row[0]).lower().partition("#p#")[0].split("/")
        storage[tuple(_ENCODED.sub("?", part.removesuffix("@@@")) for part in parts)].add(row)
    return {
        table: frozenset(storage[tuple(re.sub(r"[^0-9A-Za-z_]", "?", part).lower() for part in table)])
        for table in tables
    }


def _read_versions(connection: Connection, tables: Iterable[Table]) -> Versions:
    """Return the current column definitions and storage of each table."""
    return {table: (_columns(connection, table), ids) for table, ids in read_storage(connection, tables).items()}


def _columns(connection: Connection, table: Table) -> list[bytes]:
    # The cursor is raw, because a definition need not be valid UTF-8.
    with suppress_mysql(*_NO_SUCH_TABLE), closing(connection.cursor(raw=True)) as cursor:
        cursor.execute(f"SHOW CREATE TABLE {'.'.join(map(quoted, table))}")
        definition = bytes(cursor.fetchall()[0][1])
        return [line.removesuffix(b",") for line in definition.split(b"\n") if line.startswith(b"  `")]
    return []


def table_changed(table: Table) -> SnapshotLost:
    return SnapshotLost(f"DDL changed {'.'.join(table)} before the backup had read it. Run the backup again.")


class TableVersions:
    """The versions of the tables that are read after DDL is allowed again. The other tables need no check."""

    def __init__(self) -> None:
        self._recorded: Versions = {}

    def record(self, connection: Connection, tables: Iterable[Table]) -> None:
        """Call this before DDL is allowed, with all tables that have not been read completely."""
        self._recorded = _read_versions(connection, tables)

    def check(self, connection: Connection, tables: set[Table]) -> None:
        """Raise SnapshotLost if DDL has changed one of the tables."""
        if exposed := tables & self._recorded.keys():
            for table, version in _read_versions(connection, exposed).items():
                if version != self._recorded[table]:
                    raise table_changed(table)


class TableLocks:
    """Releases the metadata locks of one reader, after checking that it read the tables that the snapshot had.

    The locks prevent DDL between a read and its check, so DDL on a table that was read completely does no harm.
    """

    def __init__(self, connection: Connection, versions: TableVersions) -> None:
        self._connection, self._versions = connection, versions
        self._held: set[Table] = set()
        self._next_check = 0.0
        query(connection, "SAVEPOINT unlocked")

    def add(self, table: Table) -> None:
        """Record that a table is about to be read."""
        self._held.add(table)

    def release(self, *, only_if_due: bool = False) -> None:
        """Release the locks. Raise SnapshotLost if DDL has changed one of the tables."""
        started = time.monotonic()
        if not self._held or (only_if_due and started < self._next_check):
            return
        self._versions.check(self._connection, self._held)
        query(self._connection, "ROLLBACK TO SAVEPOINT unlocked")
        self._held.clear()
        self._next_check = started + (1 + READ_TO_CHECK_RATIO) * (time.monotonic() - started)
