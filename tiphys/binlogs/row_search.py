"""Reads the rows of transactions for `tiphys binlogs show` and for the options `--key` and `--column`."""

import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field

from steps.clients.mysql.binlog.events import Event
from steps.clients.mysql.binlog.row_images import Image, Row, read_rows
from steps.clients.mysql.binlog.rows import ROW_EVENTS, TABLE_ID, TableMap
from steps.clients.mysql.tokens import Name
from tiphys.binlogs.cells import Bare, Value, decode
from tiphys.binlogs.columns import ColumnFilter
from tiphys.binlogs.ddl_log import Place
from tiphys.binlogs.filters import ChangeFilter
from tiphys.binlogs.keys import KeyFilter, UnusableKey, column_positions
from tiphys.binlogs.statements import REDACTED, holds_credentials, without_hashes
from tiphys.binlogs.summary import Change
from tiphys.binlogs.table_layout import STRINGS, Layout, logged_layout

LayoutFinder = Callable[[Name, Layout, Place], Layout]
_Filters = list[KeyFilter | ColumnFilter]
_PASSWORD_COLUMN = re.compile(r"(.*_)?(passw(or)?d|pwd)(_?(hash|digest))?|authentication_string", re.IGNORECASE)


@dataclass(frozen=True)
class ShownRow:
    """The decoded values of a changed row, by column name. Columns that the binlog did not record are absent."""

    change: Change
    layout: Layout
    before: dict[str, Value] | None
    after: dict[str, Value] | None
    changed: list[str]


@dataclass
class RowSearch:
    """Selects rows by table, kind, key and changed column, and decodes the first `limit` of them.

    Attributes:
        matched: The number of selected rows.
        hits: The tables and kinds of change for which the current transaction has a selected row.
        unchecked: For each table whose rows could not be compared with the keys, the reason.
        found_columns: The names of all columns that the compared tables have.
    """

    wanted: ChangeFilter
    columns: Sequence[str]
    keys: Sequence[str] = ()
    limit: int = 0
    rows: list[ShownRow] = field(default_factory=list)
    matched: int = 0
    hits: set[Change] = field(default_factory=set)
    unchecked: dict[Name, str] = field(default_factory=dict)
    _layouts: dict[bytes, tuple[Layout, _Filters | None]] = field(default_factory=dict)
    _current: tuple[LayoutFinder, Place] | None = None
    found_columns: set[str] = field(default_factory=set)

    def begin(self, find: LayoutFinder, place: Place) -> None:
        """Prepare for the row events of the next transaction, which is at `place` in the archive."""
        self._current, self.hits = (find, place), set()

    def forget_layouts(self) -> None:
        """Discard the cached table layouts, because DDL may have changed a table."""
        self._layouts.clear()

    def wants(self, change: Change) -> bool:
        """Return whether the row events for this table and kind of change should be passed to `add`."""
        if self.columns and change.kind != "update":
            return False
        return change in self.wanted and (self.limit > 0 or change not in self.hits)

    def add(self, event: Event, table_map: Event, table: TableMap, checksum_bytes: int, count: int | None) -> None:
        """Collect the matching rows of a row event. `count` is its number of rows, or None if it cannot be parsed."""
        change = Change(ROW_EVENTS[event.type], Name(table.schema, table.table))
        if count is None:
            self.unchecked[change.name] = "it has a column of an unknown type. Use `tiphys binlogs export`."
        elif not (self.keys or self.columns) and len(self.rows) >= self.limit:
            self.matched += count
        else:
            layout, filters = self._layout(change.name, table_map.data[: len(table_map.data) - checksum_bytes], table)
            for row in self._selected(read_rows(event, table, checksum_bytes), change.name, filters):
                self.matched += 1
                self.hits.add(change)
                if len(self.rows) < self.limit:
                    self.rows.append(_shown(change, layout, row))

    def _selected(self, rows: Iterator[Row], name: Name, filters: _Filters | None) -> Iterator[Row]:
        if filters is None:
            return
        for row in rows:
            try:
                if all(item.matches(row) for item in filters):
                    yield row
            except UnusableKey as error:
                self.unchecked[name] = str(error)

    def _layout(self, name: Name, data: bytes, table: TableMap) -> tuple[Layout, _Filters | None]:
        if (content := data[TABLE_ID.stop :]) not in self._layouts:
            assert self._current
            find, place = self._current
            layout = logged_layout(data, table)
            # Look up the column names only if they are needed. Positional keys such as @1=5 work without them.
            wanted = [*self.keys, *(f"{column}=" for column in self.columns)]
            if self.limit or not all(re.match(r"@\d+=", key) for key in wanted):
                layout = find(name, layout, place)
            self._layouts[content] = layout, self._filters(name, layout)
        return self._layouts[content]

    def _filters(self, name: Name, layout: Layout) -> _Filters | None:
        """Return the filters that a table's rows must pass, or None if they cannot be applied to it."""
        try:
            filters: _Filters = [KeyFilter(self.keys, layout)] if self.keys else []
            if self.columns:
                filters.append(ColumnFilter(self.columns, layout))
                self.found_columns |= set(column_positions(layout))
        except UnusableKey as error:
            self.unchecked[name] = str(error)
            return None
        return filters


def _shown(change: Change, layout: Layout, row: Row) -> ShownRow:
    fields = layout.fields

    def value(at: int, stored: bytes | None, *, partial: bool) -> Value:
        # In MySQL's credential tables, redact all but the first two columns, which identify the account.
        secret = _PASSWORD_COLUMN.fullmatch(fields[at].name) or (holds_credentials(change.name) and at > 1)
        if stored is not None and secret and (fields[at].code in STRINGS or fields[at].prefix):
            return Bare(REDACTED)
        decoded = decode(stored, fields[at], partial=partial)
        if isinstance(decoded, list):
            return [edit._replace(value=edit.value and without_hashes(edit.value)) for edit in decoded]
        if isinstance(decoded, str) and stored:
            if decoded.startswith("0x") and REDACTED in without_hashes(stored.decode("latin-1")):
                return Bare(REDACTED)
            return type(decoded)(without_hashes(decoded))
        return decoded

    def values(image: Image | None, diffs: frozenset[int] = frozenset()) -> dict[str, Value] | None:
        if image is None:
            return None
        return {fields[at].name: value(at, image[at], partial=at in diffs) for at in image if at < len(fields)}

    changed = [fields[at].name for at in row.changed if at < len(fields)] if change.kind == "update" else []
    return ShownRow(change, layout, values(row.before), values(row.after, row.diffs), changed)
