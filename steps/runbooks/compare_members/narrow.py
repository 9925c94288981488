"""Finds the keys of the rows that differ within a key range. Only keys and row hashes leave the servers."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import groupby

from steps.backups.comparison.checksums import MAX_ROWS, Checksum, row_hash_sql
from steps.backups.dump_format.columns import Column, as_text
from steps.backups.dump_format.key_ranges import KeyRange, Value, can_split_by, literal, parse_value, value_sql
from steps.backups.dump_format.row_reader import TableSource
from steps.clients.mysql.connection import Connection, query
from steps.core.text import counted
from steps.runbooks.compare_members.findings import Groups, group_members
from steps.runbooks.compare_members.views import Views

Key = tuple[Value, ...]
Difference = tuple[str, Groups, list[str]]
"""A description, the groups of members that agree, and the pods that lack the rows."""


def narrow(views: Views, table: TableSource, keys: KeyRange, sums: Mapping[str, Checksum]) -> list[Difference]:
    """Describe the differences in a range. If its rows cannot be listed by key, describe the range as a whole."""

    def read_hashes(connection: Connection) -> dict[Key, int]:
        selected = ", ".join([row_hash_sql(table), *map(value_sql, table.key)])
        rows = query(connection, f"SELECT {selected} FROM {table.origin}{table.where(keys)}{table.order}")
        return {tuple(map(parse_value, table.key, map(as_text, row[1:]))): int(row[0]) for row in rows}

    if table.key and all(map(can_split_by, table.key)) and max(each.rows for each in sums.values()) <= 2 * MAX_ROWS:
        found = [
            (describe_rows(table.key, run, missing), groups, missing)
            for run, groups, missing in differing_runs(views.each(read_hashes))
        ]
        if found:
            return found
    counts = ", ".join(f"{each.rows:,} on {pod}" for pod, each in sorted(sums.items()))
    empty = [pod for pod, each in sums.items() if not each.rows]
    return [(f"rows differ in {keys.condition(table.key) or 'the table'}, which has {counts}", group_sums(sums), empty)]


def group_sums(sums: Mapping[str, Checksum]) -> Groups:
    return group_members({pod: (each.rows, each.total) for pod, each in sums.items()})


def differing_runs(hashes: Mapping[str, Mapping[Key, int]]) -> Iterator[tuple[list[Key], Groups, list[str]]]:
    """Yield each run of consecutive keys that differ in the same way, the members' groups, and the pods that lack it.

    Args:
        hashes: Each pod's row hashes in the server's key order, which depends on collations.
    """
    seen: set[Key] = set()

    def difference(key: Key) -> tuple[Groups, list[str]] | None:
        values = {pod: rows.get(key) for pod, rows in hashes.items()}
        if key in seen or len(set(values.values())) == 1:
            return None
        seen.add(key)
        return group_members(values), sorted(pod for pod, value in values.items() if value is None)

    for rows in sorted(hashes.values(), key=len, reverse=True):
        for kind, run in groupby(rows, difference):
            if kind:
                yield list(run), *kind


def describe_rows(columns: Sequence[Column], run: Sequence[Key], missing: Sequence[str]) -> str:
    def listed(parts: Sequence[str]) -> str:
        return parts[0] if len(parts) == 1 else f"({', '.join(parts)})"

    first, last = (listed(list(map(_shown, columns, key))) for key in (run[0], run[-1]))
    where = f"= {first}" if len(run) == 1 else f"from {first} to {last}"
    how = f"missing on {', '.join(missing)}" if missing else "with different values"
    return f"{counted(len(run), 'row')} {how}, {listed([column.name for column in columns])} {where}"


def _shown(column: Column, value: Value) -> str:
    """Return a key value as an SQL literal, which is hexadecimal unless the value is plain text."""
    if column.charset.startswith(("utf8", "ascii", "latin1")):
        with suppress(ValueError):
            text = bytes.fromhex(str(value)).decode("utf-8" if column.charset.startswith("utf8") else "ascii")
            if text.isprintable() and not {"'", "\\"} & set(text):
                return f"'{text}'"
    return literal(column, value)
