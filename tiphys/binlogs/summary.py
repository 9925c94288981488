"""Summarizes the changes of a transaction, without row values."""

import re
from dataclasses import dataclass, field
from datetime import datetime
from typing import NamedTuple, Protocol

from steps.backups.binlogs.statements.query_event import read_query
from steps.backups.binlogs.two_phase import Part, Phase
from steps.clients.mysql.binlog.events import HEADER, QUERY, BinlogReader, Event, Transaction, packed_integer
from steps.clients.mysql.binlog.row_images import may_cascade_unlogged, read_rows
from steps.clients.mysql.binlog.rows import ROW_EVENTS, TABLE_ID, TABLE_MAP, TableMap, count_rows, read_table_map
from steps.clients.mysql.gtid import Gtid
from steps.clients.mysql.tokens import Name
from tiphys.binlogs.statements import REDACTED, classify, damaged_tables, holds_credentials, without_credentials

STATEMENT_CHARACTERS = 8192
_ROWS_QUERY, _FIRST_V2_EVENT = 29, 30
_TRANSACTION_CONTROL = re.compile(r"BEGIN|COMMIT|ROLLBACK|SAVEPOINT|XA START|XA END")


class Change(NamedTuple):
    """An operation on one table. `kind` is insert, update, delete, or the first word of a statement."""

    kind: str
    name: Name = Name()


@dataclass(slots=True)
class Summary:
    """Summary of one transaction.

    Attributes:
        changes: The row count of each change, or None for a statement or if the rows could not be counted.
        statement: The logged statements without credentials. Long text is truncated and ends with an ellipsis.
        damaged: The tables that the transaction drops, truncates, alters or renames, or the schema that it drops.
        incomplete: Whether a row image lacks columns.
        updated: For each updated table, the positions of the columns that changed in its first row.
        cascading: The changes for which the server would not have logged a cascade to child rows.
        xa: Its role in an XA transaction, if it has one.
        xa_commit: The XA COMMIT of a prepared part, if a search has found it.
    """

    gtid: Gtid
    committed: datetime
    history: str
    changes: dict[Change, int | None] = field(default_factory=dict)
    statement: str = ""
    damaged: list[Name] = field(default_factory=list)
    incomplete: bool = False
    updated: dict[Change, tuple[int, ...]] = field(default_factory=dict)
    cascading: set[Change] = field(default_factory=set)
    xa: Part | None = None
    xa_commit: Gtid | None = None

    @property
    def is_prepared_part(self) -> bool:
        return self.xa is not None and self.xa.phase == Phase.PREPARE


class RowConsumer(Protocol):
    """Receives the row events that `summarize` reads from a transaction."""

    def wants(self, change: Change) -> bool: ...

    def add(self, event: Event, table_map: Event, table: TableMap, checksum_bytes: int, count: int | None) -> None: ...


def summarize(
    transaction: Transaction, reader: BinlogReader, history: str, consumer: RowConsumer | None = None
) -> Summary:
    """Summarize a transaction, consuming its events. `transaction` must be the latest one that `reader` yielded."""
    summary, checksum_bytes = Summary(transaction.gtid, transaction.committed, history), reader.checksum_bytes
    tables: dict[bytes, tuple[Event, TableMap]] = {}
    encoding = "utf-8"
    part = Part(transaction.events, checksum_bytes)
    summary.xa = None if part.phase == Phase.ORDINARY else part
    for event in part.events:
        code = event.type
        if code == TABLE_MAP:
            tables[event.data[TABLE_ID]] = event, read_table_map(event, checksum_bytes)
        elif code in ROW_EVENTS and event.data[TABLE_ID] in tables:
            _add_rows(summary, event, *tables[event.data[TABLE_ID]], checksum_bytes, consumer)
        elif code == QUERY:
            query = read_query(event, checksum_bytes, whole=False)
            # Keep the Query event's character set for the following Rows_query events, which do not record their own.
            encoding = query.encoding
            _add_statement(summary, query.schema, query.readable)
        elif code == _ROWS_QUERY:
            end = len(event.data) - (0 if event.rest else checksum_bytes)
            _add_text(
                summary, event.data[HEADER.size + 1 : end][: 8 * STATEMENT_CHARACTERS].decode(encoding, "replace")
            )
    if summary.statement and any(holds_credentials(name) and rows for (_, name), rows in summary.changes.items()):
        summary.statement = REDACTED
    return summary


def _add_rows(
    summary: Summary, event: Event, table_map: Event, table: TableMap, checksum_bytes: int, consumer: RowConsumer | None
) -> None:
    change = Change(ROW_EVENTS[event.type], Name(table.schema, table.table))
    consumer = consumer if consumer and consumer.wants(change) else None
    if consumer and event.rest:
        # A streamed event can be read only once, so load it into memory for both the summary and the consumer.
        event = Event(b"".join([event.data, *event.rest]))
    before, rows = summary.changes.get(change, 0), count_rows(event, table, checksum_bytes)
    summary.changes[change] = None if before is None or rows is None else before + rows
    summary.incomplete |= not _has_all_columns(event)
    if may_cascade_unlogged(event):
        summary.cascading.add(change)
    if change.kind == "update" and before == 0 and rows and not event.rest:
        summary.updated[change] = tuple(next(read_rows(event, table, checksum_bytes)).changed)
    if consumer:
        consumer.add(event, table_map, table, checksum_bytes, rows)


def _has_all_columns(event: Event) -> bool:
    at = TABLE_ID.stop + 2
    extra = int.from_bytes(event.data[at : at + 2], "little") if event.type >= _FIRST_V2_EVENT else 0
    count, at = packed_integer(event.data, at + extra)
    size, everything = (count + 7) // 8, (1 << count) - 1
    starts = (at, at + size) if ROW_EVENTS[event.type] == "update" else (at,)
    return all(int.from_bytes(event.data[at : at + size], "little") & everything == everything for at in starts)


def _add_statement(summary: Summary, schema: str, sql: str) -> None:
    if _TRANSACTION_CONTROL.match(sql):
        return
    kind, names = classify(sql, schema)
    summary.changes |= {Change(kind, name): None for name in names or [Name()]}
    summary.damaged += damaged_tables(sql, schema)
    _add_text(summary, sql)


def _add_text(summary: Summary, sql: str) -> None:
    if len(summary.statement) <= STATEMENT_CHARACTERS:
        text = "; ".join(filter(None, [summary.statement, without_credentials(sql)]))
        summary.statement = text if len(text) <= STATEMENT_CHARACTERS else text[:STATEMENT_CHARACTERS] + "..."
