"""Compares replaced tables with the restored ones, to report the rows that exist only in the old tables."""

from collections.abc import Mapping, Sequence

lazy import mysql.connector

from steps.backups.loading.missing import MOST_NAMES
from steps.backups.swap.column_pairs import Pair, read_pairs
from steps.backups.swap.displaced_tables import DisplacedTables, Move
from steps.backups.swap.staging import ForeignKey, Name, qualified
from steps.clients.mysql.connection import Connection, query, quoted, refuses_statement
from steps.core.log import Progress, log

KIND = "rows"
"""The `kind` under which the result of a table comparison is stored in the table ``restore_aside``.

In such a row, the column `name` contains a summary, and the column `back` contains a query for the differing rows.
"""


def compare_old_tables(connection: Connection, aside: DisplacedTables) -> list[Move]:
    """Compare each replaced table with its restored version.

    Log and return one result for each table in which some of the old rows are now missing or different.
    """
    old_schemas, tables = aside.schemas, aside.of("table")
    bar = Progress("old tables", len(tables), "tables")
    results = []
    for move in tables:
        old = old_schemas[move.schema], move.name
        summary, sql = _compare(connection, old, (move.schema, move.name))
        if summary:
            log("rows-only-in-old-table", table=".".join(old), rows=summary, query=sql)
            results.append(Move(KIND, move.schema, f"{'.'.join(old)}: {summary}", "", sql))
        bar.advance(1)
    bar.finish()
    return results


def describe_old_rows(aside: DisplacedTables) -> str:
    results = [move.name for move in aside.of(KIND)]
    more = [f"and {len(results) - MOST_NAMES} more tables"] if len(results) > MOST_NAMES else []
    return "; ".join(results[:MOST_NAMES] + more)


def _compare(connection: Connection, old: Name, new: Name) -> tuple[str, str]:

    old_columns, key, integers = read_columns(connection, old)
    new_columns, new_key, _ = read_columns(connection, new)
    if not old_columns:
        return "", ""
    if not new_columns:
        reason = "the rows exist only here, because the table was not restored"
    elif not key or set(key) != set(new_key):
        reason = "not compared, because the tables have no common primary key"
    else:
        try:
            return _compare_by_key(connection, old, new, key, old_columns, integers)
        except mysql.connector.Error as error:
            if not refuses_statement(error):
                raise
            reason = f"not compared ({error})"
    count = int(query(connection, f"SELECT COUNT(*) FROM {qualified(old)}")[0][0])
    return f"{_rows(count)} {reason}" if count else "", f"SELECT {', '.join(old_columns)} FROM {qualified(old)}"


def comparison_sql(
    old: Name, new: Name, key: list[str], common: list[str], pairs: Mapping[str, Pair]
) -> tuple[str, str, str]:
    """Return the SQL fragments that compare an old table with a new one.

    They are a FROM clause that joins the tables, a condition for rows that are missing from the new table, and a
    condition for rows that are equal in both.
    """
    joined = f"FROM {qualified(old)} o LEFT JOIN {qualified(new)} n ON {' AND '.join(pairs[c].joined for c in key)}"
    return joined, f"n.{pairs[key[0]].new.name} IS NULL", " AND ".join(pairs[name].same for name in common)


def listing_sql(columns: Sequence[str], joined: str, same: str) -> str:
    """Return a query for the old rows that differ. It names the columns, because `*` omits invisible ones."""
    return f"SELECT {', '.join(f'o.{name}' for name in columns)} {joined} WHERE NOT ({same})"


def count_differences(connection: Connection, joined: str, absent: str, same: str) -> tuple[int, ...] | str:
    """Count all old rows, the missing ones and the changed ones. If the server cannot, return a message instead."""
    try:
        counts = query(connection, f"SELECT COUNT(*), SUM({absent}), SUM(NOT ({absent} OR {same})) {joined}")[0]
    except mysql.connector.Error as error:
        if not refuses_statement(error):
            raise
        return f"not compared (error {error.errno})"
    return tuple(int(count or 0) for count in counts)


def _compare_by_key(
    connection: Connection, old: Name, new: Name, key: list[str], columns: list[str], integers: set[str]
) -> tuple[str, str]:
    pairs = read_pairs(connection, old, new)
    joined, absent, same = comparison_sql(old, new, key, list(pairs), pairs)
    # Show key values only if they are integers, because keys of other types may contain confidential data.
    shown = f"IF({absent}, o.{key[0]}, NULL)" if len(key) == 1 and key[0] in integers else "NULL"
    only, changed, first, last = query(
        connection, f"SELECT SUM({absent}), SUM(NOT ({absent} OR {same})), MIN({shown}), MAX({shown}) {joined}"
    )[0]
    parts = []
    if only:
        span = "" if first is None else f" ({key[0]} {first}{f' to {last}' if last != first else ''})"
        parts.append(f"{_rows(int(only))} only in this table{span}")
    if changed:
        parts.append(f"{_rows(int(changed))} with different values")
    if unshared := [name for name in columns if name not in pairs]:
        parts.append(f"columns only in this table ({', '.join(unshared)})")
    return ", ".join(parts), listing_sql(columns, joined, "FALSE" if unshared else same)


def read_columns(connection: Connection, table: Name) -> tuple[list[str], list[str], set[str]]:
    """Return a table's quoted column names: all columns, primary key columns and integer columns."""
    rows = query(
        connection,
        "SELECT column_name, column_key = 'PRI', data_type IN ('tinyint', 'smallint', 'mediumint', 'int', 'bigint')"
        " FROM information_schema.columns WHERE table_schema = %s AND table_name = %s ORDER BY ordinal_position",
        table,
    )
    named = [(quoted(str(name)), is_key, is_integer) for name, is_key, is_integer in rows]
    return [row[0] for row in named], [row[0] for row in named if row[1]], {row[0] for row in named if row[2]}


def log_orphans(connection: Connection, outward: Mapping[Name, Sequence[ForeignKey]]) -> None:
    """Warn about restored rows whose parent rows, in tables that were not replaced, no longer exist."""
    for table, keys in outward.items():
        for key in keys:
            count_orphans(connection, table, key)


def count_orphans(connection: Connection, table: Name, key: ForeignKey) -> tuple[int | str, str]:
    """Count the rows that violate a foreign key, and log the count.

    Return the count and a query that selects those rows. If the server cannot count them, an error message is returned
    in place of the count.
    """
    pairs = zip(key.columns, key.parent_columns, strict=True)
    matches = " AND ".join(f"p.{quoted(parent)} = c.{quoted(child)}" for child, parent in pairs)
    filled = " AND ".join(f"c.{quoted(column)} IS NOT NULL" for column in key.columns)
    orphans = (
        f"FROM {qualified(table)} c WHERE {filled}"
        f" AND NOT EXISTS (SELECT 1 FROM {qualified(key.parent)} p WHERE {matches})"
    )
    try:
        rows: int | str = int(query(connection, f"SELECT COUNT(*) {orphans}")[0][0])
    except mysql.connector.Error as error:
        if not refuses_statement(error):
            raise
        rows = f"unknown ({error})"
    if rows:
        log("rows-without-parent", table=".".join(table), key=key.name, rows=rows, query=f"SELECT * {orphans}")
    return rows, f"SELECT * {orphans}"


def _rows(count: int) -> str:
    return f"{count} row{'' if count == 1 else 's'}"
