"""Compares tables in name order and key order, as far as one set of read views may last."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from dataclasses import dataclass
from functools import partial

from steps.backups.comparison.checksums import RANGE_BYTES, RangeWalker, UnhashableRow, read_checksum
from steps.backups.comparison.definitions import describe_difference, normalize, read_collations
from steps.backups.dump_format.columns import COLUMN_PARTS, as_text, parse_columns, primary_key_of
from steps.backups.dump_format.ddl_reader import Statement
from steps.backups.dump_format.row_reader import TableSource
from steps.backups.dump_format.server_schema import Selection
from steps.backups.dump_format.table_definition import read_exact_definition
from steps.clients.mysql.connection import Connection, query, refuses_statement
from steps.core.errors import StepError, Temporary
from steps.core.log import Progress, log
from steps.core.polling import now
from steps.core.rate_limit import RateLimiter
from steps.runbooks.compare_members.findings import MAX_TABLE_LINES, Groups, State, group_members, minority_of
from steps.runbooks.compare_members.narrow import group_sums, narrow
from steps.runbooks.compare_members.views import Views

BATCH_SECONDS = 20.0
"""Age at which the read views are replaced, so that InnoDB can purge old row versions."""

Table = tuple[str, str]
_OF_TABLE = "WHERE table_schema = %s AND table_name = %s"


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
        import mysql.connector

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
        if line := self.state.add(what, groups):
            log("difference-found", difference=line)
