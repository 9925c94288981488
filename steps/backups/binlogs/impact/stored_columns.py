"""Checks the STORED generated columns that depend on a TIMESTAMP.

The applier computes such a column again, and the binary log does not always record the time zone of the session that
wrote the row. The values in the archive are therefore compared with those in the copy's own binary log.
"""

from collections import Counter
from itertools import islice

from steps.backups.binlogs.impact.catalog import Catalog, Step, Table
from steps.backups.binlogs.impact.row_changes import described_by
from steps.backups.binlogs.impact.script import StoredValues
from steps.backups.binlogs.statements.definition import Definition
from steps.clients.mysql.binlog.events import BinlogReader, Event
from steps.clients.mysql.binlog.payload import plain_events
from steps.clients.mysql.binlog.row_images import read_rows
from steps.clients.mysql.binlog.rows import ROW_EVENTS, TABLE_ID, TABLE_MAP, TableMap, read_table_map
from steps.clients.mysql.gtid import Gtid, GtidSet
from steps.clients.mysql.tokens import Name

_TIMESTAMP = 17


class StoredColumns:
    """Records the values that the source wrote to these columns."""

    def __init__(self, catalog: Catalog) -> None:
        self._catalog, self._values = catalog, catalog.script.stored_values
        self._version = catalog.version
        self._positions: dict[TableMap, tuple[int, ...]] = {}
        self._in_use: dict[Name, tuple[int, tuple[int, ...]]] = {}
        self._numbers: dict[Table, int] = {}

    def follow(self, step: Step, event: Event, layout: TableMap, checksum_bytes: int) -> Event:
        """Analyze an insert or update event that is replayed. Return an equal event that has not been read yet."""
        if self._version != self._catalog.version:
            self._positions, self._version = {}, self._catalog.version
        if (positions := self._positions.get(layout)) is None:
            positions = self._positions[layout] = self._locate(step.gtid, layout)
        if positions:
            event = Event(event.data, list(event.rest))
            number = self._in_use[Name(layout.schema, layout.table)][0]
            self._values.digests[number] += _digest(step.gtid, event, layout, positions, checksum_bytes)
        return event

    def concerns(self, layout: TableMap) -> bool:
        """Return whether `follow` needs the events of a table."""
        name = Name(layout.schema, layout.table)
        if name in self._in_use:
            return True
        table = self._catalog.source.get(name)
        return bool(table and table.source and _depending_on_time_zone(table.source))

    def finish(self) -> None:
        """Record the names that the tables have after the replay."""
        tables = self._catalog.copy.items()
        numbers = {name: self._numbers[table] for name, table in tables if table in self._numbers}
        self._values.names = {number: name for name, number in numbers.items() if self._catalog.wants(name)}

    def _locate(self, gtid: Gtid, layout: TableMap) -> tuple[int, ...]:
        """Return the positions of the columns on the source, and record their positions in the copy."""
        name = Name(layout.schema, layout.table)
        table = self._catalog.source.get(name)
        in_source: tuple[int, ...] = ()
        if table and table.copy and (source := described_by(table, layout)):
            in_copy = {column.id: at for at, column in enumerate(table.copy.columns)}
            ids = [column.id for column in source.columns]
            if in_source := tuple(at for at in _depending_on_time_zone(source) if ids[at] in in_copy):
                number = self._numbers.setdefault(table, len(self._numbers))
                self._use(gtid, name, (number, tuple(in_copy[ids[at]] for at in in_source)))
        if not in_source and name in self._in_use:
            self._use(gtid, name, (self._in_use[name][0], ()))
        return in_source

    def _use(self, gtid: Gtid, name: Name, columns: tuple[int, tuple[int, ...]]) -> None:
        if self._in_use.get(name) != columns:
            self._in_use[name] = self._values.columns.setdefault(gtid, {})[name] = columns


def differing_tables(expected: StoredValues, reader: BinlogReader, replayed: GtidSet) -> list[Name]:
    """Return the tables in which the `replayed` transactions of the copy's binary log stored other values."""
    digests: Counter[int] = Counter()
    in_use: dict[Name, tuple[int, tuple[int, ...]]] = {}
    for transaction in islice((item for item in reader.transactions() if item.gtid in replayed), len(replayed)):
        in_use.update(expected.columns.get(transaction.gtid, {}))
        layouts: dict[bytes, TableMap] = {}
        for event in plain_events(transaction.events, reader.checksum_bytes) if in_use else ():
            if event.type == TABLE_MAP:
                layouts[event.data[TABLE_ID]] = read_table_map(event, reader.checksum_bytes)
            elif ROW_EVENTS.get(event.type) in ("insert", "update"):
                layout = layouts[event.data[TABLE_ID]]
                number, positions = in_use.get(Name(layout.schema, layout.table), (0, ()))
                if positions:
                    digests[number] += _digest(transaction.gtid, event, layout, positions, reader.checksum_bytes)
    return [name for number, name in expected.names.items() if digests[number] != expected.digests[number]]


def _depending_on_time_zone(table: Definition) -> list[int]:
    """Return the positions of the stored columns that use a TIMESTAMP, directly or through a generated column."""
    inputs = {column.name for column in table.columns if column.code == _TIMESTAMP}
    positions = []
    for at, column in enumerate(table.columns):
        if column.generated and inputs.intersection(column.details):
            inputs.add(column.name)
            positions += [at] if column.stored else []
    return positions


def _digest(gtid: Gtid, event: Event, layout: TableMap, positions: tuple[int, ...], checksum_bytes: int) -> int:
    """Return the sum of the hashes of the values that an event changes. It is valid only within this process."""
    total = 0
    for row in read_rows(event, layout, checksum_bytes):
        changed, after = row.changed, row.after or {}
        total += sum(hash(repr((gtid, index, after[at]))) for index, at in enumerate(positions) if at in changed)
    return total
