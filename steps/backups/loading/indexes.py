"""Defers secondary indexes until the rows are loaded, because a sorted index build is faster than row-by-row inserts.

The foreign keys that use a deferred index are deferred too. The following indexes are never deferred:

- Primary and unique keys. Group Replication requires such a key, and the keys detect duplicate rows.
- The index of an AUTO_INCREMENT column, and indexes that foreign keys of other tables refer to.
- Full-text indexes. Adding one later rebuilds the table on every member in turn. In a benchmark, that took 20% more
  server time than maintaining the indexes during the load (400,000 rows of twelve words each).

The order of a table's indexes is preserved, because the optimizer picks the first of two equally good indexes.
"""

import re
from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass, field, replace
from functools import cache

lazy import mysql.connector

from steps.backups.dump_format.ddl_reader import Statement, create_table, statements
from steps.backups.dump_format.metadata import RestorePlan, TablePlan
from steps.backups.loading.missing import MissingObjects
from steps.backups.loading.rows import Target
from steps.backups.loading.sort_space import sort_bytes
from steps.clients.mysql.connection import QUOTED_NAME, Connection, query, quoted, refuses_statement, unquoted
from steps.core.log import log
from steps.core.threads import map_in_threads

_KEY = re.compile(rf"\s*(SPATIAL )?KEY ({QUOTED_NAME}) \((?:({QUOTED_NAME})|\()")
_KEPT = re.compile(rf"\s*(?:PRIMARY KEY|UNIQUE KEY {QUOTED_NAME}) \(({QUOTED_NAME})")
_FOREIGN = re.compile(
    rf"\s*CONSTRAINT ({QUOTED_NAME}) FOREIGN KEY \(({QUOTED_NAME}).*? REFERENCES (?:({QUOTED_NAME})\.)?"
    rf"({QUOTED_NAME}) \(({QUOTED_NAME})"
)
_COLUMN = re.compile(rf"\s*({QUOTED_NAME}) .* AUTO_INCREMENT")

ALTER_TIMEOUT_SECONDS = 24 * 3600.0
"""Timeout for adding the indexes of one table."""

MIN_BYTES = 8 * 1024 * 1024
"""Size in bytes below which a table's indexes are not deferred, because a separate ALTER TABLE would be slower."""
MAX_BYTES = 1024**3
"""Size above which they are deferred only if each member is known to have room for the sort (see `sort_space`)."""


@dataclass(frozen=True)
class SplitDefinition:
    """A CREATE TABLE statement with its deferred parts separated out.

    Attributes:
        create: The statement without the deferred indexes and foreign keys.
        keys: Definitions of the deferred indexes, by name.
        foreign: Definitions of the foreign keys that use those indexes, by name.
    """

    create: str
    keys: dict[str, str] = field(default_factory=dict)
    foreign: dict[str, str] = field(default_factory=dict)


def split_definition(sql: str, referenced: Collection[str] = ()) -> SplitDefinition:
    """Remove the indexes that can be deferred from a CREATE TABLE statement.

    Args:
        sql: Output of ``SHOW CREATE TABLE``, with one column or key per line.
        referenced: Quoted names of the columns that foreign keys of other tables refer to.
    """
    lines = sql.split("\n")
    unique = {found.group(1) for line in lines if (found := _KEPT.match(line))}
    needed = {found.group(1) for line in lines if (found := _COLUMN.match(line))} | set(referenced)
    keys = [(number, found) for number, line in enumerate(lines) if (found := _KEY.match(line))]
    kept = [number for number, key in keys if key.group(3) in needed - unique]
    # To preserve the index order, defer only the indexes that follow the last non-deferred index.
    deferred = {number: key for number, key in keys if number > max(kept, default=-1)}
    columns = {key.group(3) for key in deferred.values()}
    foreign = {
        number: found
        for number, line in enumerate(lines)
        if (found := _FOREIGN.match(line)) and found.group(2) in columns - unique
    }
    if not deferred:
        return SplitDefinition(sql)
    remaining = [line for number, line in enumerate(lines) if number not in deferred and number not in foreign]
    # The last definition before the closing parenthesis must not end with a comma.
    end = max(number for number, line in enumerate(remaining) if line.startswith(")"))
    remaining[end - 1] = remaining[end - 1].rstrip(",")
    return SplitDefinition(
        "\n".join(remaining),
        {key.group(2): lines[number].strip().rstrip(",") for number, key in deferred.items()},
        {key.group(1): lines[number].strip().rstrip(",") for number, key in foreign.items()},
    )


def parents_of(table: TablePlan) -> Iterator[tuple[tuple[str, str], str]]:
    """Yield the parent table of each foreign key, with the quoted name of its first column."""
    for line in (create_table(table.ddl) or "").split("\n"):
        if found := _FOREIGN.match(line):
            schema = unquoted(found.group(3)) if found.group(3) else table.meta.schema
            yield (schema, unquoted(found.group(4))), found.group(5)


class DeferredIndexes:
    """Decides which indexes to defer, that is, to add only after a table's rows are loaded."""

    def __init__(self, plan: RestorePlan, *, smallest: int = MIN_BYTES, sort_room: Callable[[], int]) -> None:
        self._referenced: dict[tuple[str, str], set[str]] = {}
        self._smallest, self._sort_room = smallest, cache(sort_room)
        for table in plan.tables:
            for parent, column in parents_of(table):
                self._referenced.setdefault(parent, set()).add(column)

    def of(self, table: TablePlan) -> SplitDefinition:
        sql = create_table(table.ddl) or ""
        if table.data_bytes < self._smallest:
            return SplitDefinition(sql)
        return split_definition(sql, self._referenced.get((table.meta.schema, table.meta.table), ()))

    def lacks_room(self, table: TablePlan) -> bool:
        """Return whether a table must be loaded with its indexes, because the members may be unable to sort them."""
        is_large = table.data_bytes > MAX_BYTES and bool(self.of(table).keys)
        return is_large and self._sort_bytes(table) > self._sort_room()

    def _sort_bytes(self, table: TablePlan) -> int:
        rows = table.rows or table.data_bytes // 8
        return sort_bytes(create_table(table.ddl) or "", self.of(table).keys.values(), rows, table.data_bytes)

    def without(self, table: TablePlan) -> list[Statement]:
        """Return the statements of a table's DDL file, with the deferred parts removed from CREATE TABLE."""
        original, parts = create_table(table.ddl) or "", self.of(table)
        if self.lacks_room(table):
            needed = self._sort_bytes(table)
            log("indexes-not-deferred", table=table.name, sort_bytes=needed, room_bytes=self._sort_room())
            return list(statements(table.ddl))
        return [replace(each, sql=parts.create) if each.sql == original else each for each in statements(table.ddl)]


def add_indexes(
    target: Target, plan: RestorePlan, indexes: DeferredIndexes, missing: MissingObjects, parallel: int
) -> None:
    """Add the deferred indexes that are still missing, several tables at a time, and then the foreign keys.

    Definitions that the server rejects are recorded in `missing`.
    """
    todo = [(table, deferred) for table in plan.tables if (deferred := indexes.of(table)).keys]
    # Start with the largest tables, so that all connections finish at about the same time.
    todo.sort(key=lambda pair: pair[0].data_bytes, reverse=True)
    if not todo:
        return
    # The room for sorting was checked for one large table at a time.
    added = sum(_add_keys(target, table, each.keys, missing) for table, each in todo if table.data_bytes > MAX_BYTES)
    small = [(table, each.keys) for table, each in todo if table.data_bytes <= MAX_BYTES]
    added += sum(map_in_threads(lambda pair: _add_keys(target, *pair, missing), small, parallel))
    # Add the foreign keys one table at a time, because adding a key also locks its parent table.
    foreign = sum(_add_foreign(target, table, deferred.foreign, missing) for table, deferred in todo)
    log("indexes-added", tables=len(todo), indexes=added, foreign_keys=foreign)


def _add_keys(target: Target, table: TablePlan, deferred: dict[str, str], missing: MissingObjects) -> int:
    target.check_appliers()
    existing_sql = (
        "SELECT DISTINCT index_name FROM information_schema.statistics WHERE table_schema = %s AND table_name = %s"
    )
    with target.session(ALTER_TIMEOUT_SECONDS) as connection:
        return _alter(connection, table, _missing_definitions(connection, existing_sql, table, deferred), missing)


def _add_foreign(target: Target, table: TablePlan, deferred: dict[str, str], missing: MissingObjects) -> int:
    existing_sql = (
        "SELECT constraint_name FROM information_schema.referential_constraints"
        " WHERE constraint_schema = %s AND table_name = %s"
    )
    with target.session(ALTER_TIMEOUT_SECONDS) as connection:
        return _alter(connection, table, _missing_definitions(connection, existing_sql, table, deferred), missing)


def _alter(connection: Connection, table: TablePlan, definitions: list[str], missing: MissingObjects) -> int:
    """Add indexes or foreign keys to a table, and return how many were added.

    They are added in one statement. If the server rejects it, they are retried one by one.
    """
    if not definitions:
        return 0
    query(connection, f"USE {quoted(table.meta.schema)}")
    try:
        added = ", ".join(f"ADD {definition}" for definition in definitions)
        query(connection, f"ALTER TABLE {quoted(table.meta.table)} {added}")
    except mysql.connector.Error as error:
        if not refuses_statement(error):
            raise
        if len(definitions) == 1:
            missing.add("index", f"{table.name}: {definitions[0]}", str(error))
            return 0
        return sum(_alter(connection, table, [definition], missing) for definition in definitions)
    return len(definitions)


def _missing_definitions(
    connection: Connection, existing_sql: str, table: TablePlan, deferred: dict[str, str]
) -> list[str]:
    found = {str(row[0]).lower() for row in query(connection, existing_sql, [table.meta.schema, table.meta.table])}
    return [definition for name, definition in deferred.items() if unquoted(name).lower() not in found]
