"""Compares tables in name order and key order, as far as one set of read views may last."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from itertools import groupby

lazy import mysql.connector

from steps.backups.comparison.checksums import (
    MAX_ROWS,
    RANGE_BYTES,
    Checksum,
    RangeWalker,
    UnhashableRow,
    read_checksum,
    row_hash_sql,
)
from steps.backups.comparison.definitions import describe_difference, normalize, read_collations
from steps.backups.comparison.members.findings import MAX_TABLE_LINES, Groups, State, group_members, minority_of
from steps.backups.comparison.members.views import Views
from steps.backups.dump_format.columns import COLUMN_PARTS, Column, as_text, parse_columns, primary_key_of
from steps.backups.dump_format.ddl_reader import Statement
from steps.backups.dump_format.key_ranges import KeyRange, Value, can_split_by, literal, parse_value, value_sql
from steps.backups.dump_format.row_reader import TableSource
from steps.backups.dump_format.server_schema import Selection
from steps.backups.dump_format.table_definition import read_exact_definition
from steps.clients.mysql.connection import Connection, query, refuses_statement
from steps.core.errors import StepError, Temporary
from steps.core.log import Progress, log
from steps.core.polling import now
from steps.core.rate_limit import RateLimiter
from steps.core.text import counted

BATCH_SECONDS = 20.0
"""Age at which the read views are replaced, so that InnoDB can purge old row versions."""

Table = tuple[str, str]
_OF_TABLE = "WHERE table_schema = %s AND table_name = %s"

Key = tuple[Value, ...]
Difference = tuple[str, Groups, list[str]]
"""A description, the groups of members that agree, and the pods that lack the rows."""


def list_tables(connection: Connection, selection: Selection, column: str = "0") -> dict[Table, int]:
    """Return the selected tables, each with a number from `information_schema.tables`."""
    sql = f"SELECT table_schema, table_name, {column} FROM information_schema.tables WHERE table_type = 'BASE TABLE'"
    rows = ((as_text(schema), as_text(name), int(number or 0)) for schema, name, number in query(connection, sql))
    return {
        (schema, name): number
        for schema, name, number in rows
        if schema.lower() not in selection.system_schemas and selection.table(schema, name)
    }


def read_table(connection: Connection, table: Table) -> TableSource:
    """Return a table's stored columns and its key."""
    select = f"SELECT {COLUMN_PARTS} FROM information_schema.columns {_OF_TABLE}"
    stored = f"{select} AND extra NOT LIKE 'VIRTUAL GENERATED%' ORDER BY ordinal_position"
    columns = parse_columns(query(connection, stored, table))
    select = f"SELECT column_name, sub_part, collation FROM information_schema.statistics {_OF_TABLE}"
    key = query(connection, f"{select} AND index_name = 'PRIMARY' ORDER BY seq_in_index", table)
    return TableSource(*table, tuple(columns), primary_key_of(key, columns), json_types=True)


class _Unconfirmed(Exception):
    """A table's first difference was found, and must be checked with new views."""


@dataclass
class Batch:
    """The part of a comparison that uses one set of read views. It advances `state` after each key range."""

    views: Views
    state: State
    limiter: RateLimiter
    bar: Progress

    def run(self, selection: Selection) -> bool:
        """Compare until the views are too old or delay DDL. Return whether the last table was finished."""
        deadline = now() + BATCH_SECONDS
        try:
            for _ in self._compare_tables(selection):
                if now() > deadline or self.views.is_blocking():
                    return False
        except _Unconfirmed:
            self.state.suspect = self.state.table
            return False
        return True

    def _compare_tables(self, selection: Selection) -> Iterator[None]:
        """Compare the remaining tables, and yield at each point from which a later batch can continue."""
        state, collations = self.state, read_collations(self.views.primary)
        listed = self.views.each(partial(list_tables, selection=selection))
        remaining = sorted({table for tables in listed.values() for table in tables if list(table) >= state.table})
        for number, table in enumerate(remaining):
            if list(table) != state.table:
                state.table, state.low, state.table_lines = list(table), [], 0
            if number:
                yield
            try:
                if missing := sorted(pod for pod, tables in listed.items() if table not in tables):
                    groups = group_members({pod: pod in missing for pod in listed})
                    self._report(f"the table is missing on {', '.join(missing)}", groups, missing)
                elif self._has_same_definition(table, collations):
                    yield from self._compare_rows(read_table(self.views.primary, table))
            except (mysql.connector.Error, StepError) as error:
                is_about_table = isinstance(error, UnhashableRow) or refuses_statement(error.__cause__ or error)
                if isinstance(error, Temporary) or not is_about_table:
                    raise
                state.skip(".".join(table), str(error))
            state.tables += 1

    def _has_same_definition(self, table: Table, collations: dict[str, str]) -> bool:
        created = self.views.each(lambda connection: read_exact_definition(connection, *table))
        texts = {pod: normalize("table", [Statement(sql)], collations) for pod, sql in created.items()}
        groups = group_members(texts)
        if len(groups) > 1:
            usual, other = groups[0][0], groups[1][0]
            detail = describe_difference(texts[usual], texts[other], f"on {usual}")
            self._report(f"the definition on {other} {detail}", groups)
        return len(groups) == 1

    def _compare_rows(self, table: TableSource) -> Iterator[None]:
        state = self.state
        key = ", ".join(f"{column.name} {column.type} {column.charset}" for column in table.key)
        if key != state.key:  # DDL between two batches changed the key, so the position is meaningless.
            state.key, state.low = key, []
        walker = RangeWalker(table, min(RANGE_BYTES, self.limiter.rate or RANGE_BYTES), tuple(state.low))
        # The ranges cover all keys wherever their bounds are, so the bounds need not come from the read view.
        upcoming = self.views.look_ahead(walker.next_range)
        while keys := upcoming.result():
            upcoming = self.views.look_ahead(walker.next_range)
            sums = self.views.each(partial(read_checksum, table=table, keys=keys))
            if len(groups := group_sums(sums)) > 1:
                self._require_confirmation()
                # Beyond the listed differences, single rows matter only if they could put the primary in doubt.
                is_settled = state.disputed or self._has_majority(groups)
                if state.table_lines > MAX_TABLE_LINES and is_settled:
                    self._report("", groups)
                else:
                    for difference in narrow(self.views, table, keys, sums):
                        self._report(*difference)
            largest = max(sums.values(), key=lambda each: each.size)
            walker.add(largest)
            state.rows += largest.rows
            self.bar.advance(largest.rows)
            self.limiter.acquire(largest.size)
            if keys.high:
                state.low = list(keys.high)
                yield

    def _require_confirmation(self) -> None:
        # The log status does not wait for every kind of commit, such as XA COMMIT, so new views must confirm it.
        if self.state.suspect != self.state.table:
            raise _Unconfirmed

    def _has_majority(self, groups: Groups) -> bool:
        return self.views.readers[0].member.pod in groups[0] and bool(minority_of(groups))

    def _report(self, what: str, groups: Groups, missing: Collection[str] = ()) -> None:
        self._require_confirmation()
        members = [reader.member for reader in self.views.readers]
        agreeing = next(group for group in groups if members[0].pod in group)
        others = [member for member in members if member.pod not in agreeing]
        self.state.differing = sorted({*self.state.differing, *(member.id for member in others)})
        self.state.disputed |= not (self._has_majority(groups) or all(member.pod in missing for member in others))
        if self.state.add(what, groups):
            log("difference-found", table=".".join(self.state.table))


def narrow(views: Views, table: TableSource, keys: KeyRange, sums: Mapping[str, Checksum]) -> list[Difference]:
    """Describe the differences in a range. If its rows cannot be listed by key, describe the range as a whole."""

    def read_hashes(connection: Connection) -> dict[Key, int]:
        selected = ", ".join([row_hash_sql(table), *map(value_sql, table.key)])
        rows = query(connection, f"SELECT {selected} FROM {table.origin}{table.where(keys)}{table.order}")
        return {tuple(map(parse_value, table.key, map(as_text, row[1:]), strict=True)): int(row[0]) for row in rows}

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

    first, last = (listed(list(map(_shown, columns, key, strict=True))) for key in (run[0], run[-1]))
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
