"""Indexes that are added after the rows: sorting all keys at once is faster than finding a place for each.

Only secondary indexes wait, and the foreign keys that use them. Keys that the table needs meanwhile stay: primary and
unique ones (a group asks for one, and they find rows that came twice), the one of an AUTO_INCREMENT column, and those
that foreign keys of other tables refer to. Full-text indexes stay, too: each would be a rebuild of the table, one after
the other on every member, and took a fifth more of the servers' time than keeping them up to date (bench/restore.py's
group, 400,000 rows of twelve words). The order of a table's indexes stays as it was: where two would
do, the optimizer takes the first.
"""

from __future__ import annotations

import re
from collections.abc import Collection
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field, replace
from typing import Any

from steps.dumps.ddl_reader import Statement, create_table, statements
from steps.dumps.metadata import RestorePlan, TablePlan
from steps.log import log
from steps.mysql.connection import query, quoted, refuses_statement, unquoted
from steps.restore.missing import MissingObjects
from steps.restore.rows import Target

_KEY = re.compile(r"\s*(SPATIAL )?KEY (`(?:[^`]|``)*`) \((?:(`(?:[^`]|``)*`)|\()")
_KEPT = re.compile(r"\s*(?:PRIMARY KEY|UNIQUE KEY `(?:[^`]|``)*`) \((`(?:[^`]|``)*`)")
_FOREIGN = re.compile(
    r"\s*CONSTRAINT (`(?:[^`]|``)*`) FOREIGN KEY \((`(?:[^`]|``)*`).*? REFERENCES (?:(`(?:[^`]|``)*`)\.)?"
    r"(`(?:[^`]|``)*`) \((`(?:[^`]|``)*`)"
)
_COLUMN = re.compile(r"\s*(`(?:[^`]|``)*`) .* AUTO_INCREMENT")

ALTER_TIMEOUT_SECONDS = 24 * 3600.0
"""Seconds that adding the indexes of one table may take."""

MIN_BYTES = 8 * 1024 * 1024
"""Bytes of rows: below this a table's indexes are made with it, since a statement of their own costs more."""


@dataclass(frozen=True)
class SplitDefinition:
    """A CREATE TABLE statement in two parts.

    Attributes:
        create: the statement without what waits.
        keys: definition of each index that waits, by its name.
        foreign: the same of the foreign keys that use these indexes.
    """

    create: str
    keys: dict[str, str] = field(default_factory=dict)
    foreign: dict[str, str] = field(default_factory=dict)


def split_definition(sql: str, referenced: Collection[str] = ()) -> SplitDefinition:
    """Take the indexes that can wait out of a CREATE TABLE statement.

    Args:
        sql: as ``SHOW CREATE TABLE`` writes it: one column or key a line.
        referenced: columns (quoted) that foreign keys of other tables refer to.
    """
    lines = sql.split("\n")
    unique = {found.group(1) for line in lines if (found := _KEPT.match(line))}
    needed = {found.group(1) for line in lines if (found := _COLUMN.match(line))} | set(referenced)
    keys = [(number, found) for number, line in enumerate(lines) if (found := _KEY.match(line))]
    staying = [number for number, key in keys if key.group(3) in needed - unique]
    # What comes before one that stays would come behind it.
    waiting = {number: key for number, key in keys if number > max(staying, default=-1)}
    columns = {key.group(3) for key in waiting.values()}
    foreign = {
        number: found
        for number, line in enumerate(lines)
        if (found := _FOREIGN.match(line)) and found.group(2) in columns - unique
    }
    if not waiting:
        return SplitDefinition(sql)
    left = [line for number, line in enumerate(lines) if number not in waiting and number not in foreign]
    # The last definition before the closing parenthesis has no comma behind it.
    end = max(number for number, line in enumerate(left) if line.startswith(")"))
    left[end - 1] = left[end - 1].rstrip(",")
    return SplitDefinition(
        "\n".join(left),
        {key.group(2): lines[number].strip().rstrip(",") for number, key in waiting.items()},
        {key.group(1): lines[number].strip().rstrip(",") for number, key in foreign.items()},
    )


class DeferredIndexes:
    """Which indexes of a plan wait for the rows."""

    def __init__(self, plan: RestorePlan, *, smallest: int = MIN_BYTES) -> None:
        self._referenced: dict[tuple[str, str], set[str]] = {}
        self._smallest = smallest
        for table in plan.tables:
            for line in (create_table(table.ddl) or "").split("\n"):
                if found := _FOREIGN.match(line):
                    schema = unquoted(found.group(3)) if found.group(3) else table.meta.schema
                    self._referenced.setdefault((schema, unquoted(found.group(4))), set()).add(found.group(5))

    def of(self, table: TablePlan) -> SplitDefinition:
        """Return what of a table waits."""
        sql = create_table(table.ddl) or ""
        if table.data_bytes < self._smallest:
            return SplitDefinition(sql)
        return split_definition(sql, self._referenced.get((table.meta.schema, table.meta.table), ()))

    def without(self, table: TablePlan) -> list[Statement]:
        """Return the statements of a table's file, with what waits taken out of its CREATE TABLE."""
        whole, less = create_table(table.ddl), self.of(table).create
        return [replace(each, sql=less) if each.sql == whole else each for each in statements(table.ddl)]


def add_indexes(
    target: Target, plan: RestorePlan, indexes: DeferredIndexes, missing: MissingObjects, parallel: int
) -> None:
    """Add the indexes that have waited and are not there yet, several tables at a time; then the foreign keys.

    What the server refuses is noted.
    """
    todo = [(table, waiting) for table in plan.tables if (waiting := indexes.of(table)).keys]
    # The largest first: no connection is left alone with a large one at the end.
    todo.sort(key=lambda pair: pair[0].data_bytes, reverse=True)
    if not todo:
        return
    with ThreadPoolExecutor(parallel) as pool:
        added = sum(pool.map(lambda pair: _add_keys(target, pair[0], pair[1].keys, missing), todo))
    # One after the other: each locks the table that it refers to as well.
    foreign = sum(_add_foreign(target, table, waiting.foreign, missing) for table, waiting in todo)
    log("indexes-added", tables=len(todo), indexes=added, foreign_keys=foreign)


def _add_keys(target: Target, table: TablePlan, waiting: dict[str, str], missing: MissingObjects) -> int:
    there = "SELECT DISTINCT index_name FROM information_schema.statistics WHERE table_schema = %s AND table_name = %s"
    with target.session(ALTER_TIMEOUT_SECONDS) as connection:
        return _alter(connection, table, _not_there(connection, there, table, waiting), missing)


def _add_foreign(target: Target, table: TablePlan, waiting: dict[str, str], missing: MissingObjects) -> int:
    there = (
        "SELECT constraint_name FROM information_schema.referential_constraints"
        " WHERE constraint_schema = %s AND table_name = %s"
    )
    with target.session(ALTER_TIMEOUT_SECONDS) as connection:
        return _alter(connection, table, _not_there(connection, there, table, waiting), missing)


def _alter(connection: Any, table: TablePlan, definitions: list[str], missing: MissingObjects) -> int:
    """Add indexes or foreign keys at once; where the server refuses, each by itself. Return how many it took."""
    import mysql.connector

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


def _not_there(connection: Any, there: str, table: TablePlan, waiting: dict[str, str]) -> list[str]:
    found = {str(row[0]).lower() for row in query(connection, there, [table.meta.schema, table.meta.table])}
    return [definition for name, definition in waiting.items() if unquoted(name).lower() not in found]
