"""Compares a table on the scratch server with an earlier copy of it, and returns the differing rows as row events.

MySQL encodes the events: the rows are copied to a table with the same definition, and are deleted there with binary
logging on. No other statement is logged.
"""

from collections.abc import Iterator
from contextlib import closing

from steps.clients.mysql.binlog.events import Event, event_body, new_event, packed_integer
from steps.clients.mysql.binlog.row_images import packed
from steps.clients.mysql.binlog.rows import ROW_EVENTS, TABLE_MAP, read_table_map
from steps.clients.mysql.connection import quoted
from steps.clients.mysql.tokens import Name
from steps.cluster.destruction.work_tables import SCHEMA, drop_work_tables
from steps.undo.definitions import Definition, identical
from steps.undo.images import DELETE, INSERT, whole_event
from steps.undo.server import Server
from steps.undo.source import Log

TRANSACTION_BYTES = 32 << 20
"""Limit for the rows of one logged transaction, because Group Replication keeps a whole transaction in memory."""
_DIFFERING = Name(SCHEMA, "cascade_rows")
_ID_AND_FLAGS = 8
_TYPE = 4


class TableCopy:
    """A copy of a table's rows, which is taken when the object is created.

    Args:
        server: A session on the scratch server, with `sql_log_bin` off.
        number: Distinguishes the copies that exist at the same time.
    """

    def __init__(self, server: Server, table: Definition, number: int) -> None:
        assert table.key
        self._server, self._table, self._key = server, table, table.key
        self._copy = Name(SCHEMA, f"cascade_copy_{number}")
        self._stored = [column for column in table.columns if not column.virtual]
        key = ", ".join(
            f"{quoted(column.name)}({part.length})" if part.length else quoted(column.name)
            for part, column in zip(table.key.parts, table.key.columns, strict=True)
        )
        columns = ", ".join(column.of("") for column in self._stored)
        drop_work_tables(server.connection, self._copy.table)
        server.run_private(
            f"CREATE TABLE {self._copy.sql} (PRIMARY KEY ({key})) ENGINE=InnoDB SELECT {columns} FROM {table.name.sql}"
        )

    def changes(self, log: Log) -> Iterator[tuple[Event, Event, int]]:
        """Yield deletes of the rows that have changed since the copy, and then inserts of their new versions.

        Each item has a table map, a row event, and the length of their checksums.

        Args:
            log: A cursor over the scratch server's binary log.
        """
        changed = self._log_rows(self._copy, self._table.name)
        yield from self._events(DELETE, log)
        # If rows were only deleted, the table has just the unchanged ones, and needs no second comparison.
        unchanged = self._count(self._copy) - changed
        if self._count(self._table.name) != unchanged:
            self._log_rows(self._table.name, self._copy)
            yield from self._events(INSERT, log)

    def _count(self, name: Name) -> int:
        return int(self._server.run(f"SELECT COUNT(*) FROM {name.sql}")[0][0])

    def _events(self, kind: int, log: Log) -> Iterator[tuple[Event, Event, int]]:
        for table_map, rows, checksum_bytes in _logged_rows(self._server, log):
            event = Event(rows.data[:_TYPE] + bytes([kind]) + rows.data[_TYPE + 1 :])
            yield _renamed(table_map, self._table.name, checksum_bytes), event, checksum_bytes

    def _log_rows(self, source: Name, other: Name) -> int:
        """Write delete events for the rows of `source` that are not identical in `other`, and return their number."""
        server = self._server
        written = ", ".join(column.of("") for column in self._table.columns if not column.expression)
        # Ignore key prefix lengths, because comparing prefixes with LEFT() would keep MySQL from using the index.
        parts = [part._replace(length=None) for part in self._key.parts]
        same = " AND ".join([*(part.matches("o", part.of("s")) for part in parts), identical(self._stored, "s", "o")])
        # The statistics of a new table may say that it is empty. MySQL would then build a hash table of all its rows.
        server.run(f"ANALYZE LOCAL TABLE {other.sql}")
        drop_work_tables(server.connection, _DIFFERING.table)
        server.run(f"CREATE TABLE {_DIFFERING.sql} LIKE {self._table.name.sql}")
        server.run_private(
            f"INSERT INTO {_DIFFERING.sql} ({written}) SELECT {written} FROM {source.sql} s"
            f" WHERE NOT EXISTS (SELECT 1 FROM {other.sql} o WHERE {same})"
        )
        size = " + ".join(f"IFNULL(LENGTH({column.of('')}), 0) + 8" for column in self._stored)
        ((count, largest),) = server.run(f"SELECT COUNT(*), IFNULL(MAX({size}), 1) FROM {_DIFFERING.sql}")
        limit = max(1, TRANSACTION_BYTES // int(largest))
        server.run("SET sql_log_bin = 1")
        for _ in range(0, count, limit):
            server.run(f"DELETE FROM {_DIFFERING.sql} LIMIT {limit}")
        server.run("SET sql_log_bin = 0")
        return int(count)


def _logged_rows(server: Server, log: Log) -> Iterator[tuple[Event, Event, int]]:
    with closing(log.read_until(server.executed())) as transactions:
        for transaction, reader in transactions:
            table_map = None
            for event in transaction.events:
                if event.type == TABLE_MAP:
                    layout = read_table_map(event, reader.checksum_bytes)
                    table_map = event if (layout.schema, layout.table) == _DIFFERING else None
                elif table_map and event.type in ROW_EVENTS:
                    yield table_map, whole_event(event), reader.checksum_bytes


def _renamed(table_map: Event, name: Name, checksum_bytes: int) -> Event:
    """Return a table map event with the same columns for the table `name`."""
    body, end = event_body(table_map, checksum_bytes), _ID_AND_FLAGS
    for _ in name:
        length, end = packed_integer(body, end)
        end += length + 1
    names = b"".join(packed(len(part.encode())) + part.encode() + b"\0" for part in name)
    return new_event(table_map, body[:_ID_AND_FLAGS] + names + body[end:], checksum_bytes)
