"""What a transaction changed, without the values of its rows."""

from __future__ import annotations

import io
import re
from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass, field
from datetime import datetime
from typing import IO, NamedTuple, cast

import zstandard

from steps.binlogs.events import HEADER, PAYLOAD, QUERY, BinlogReader, Event, Transaction, payload_header
from steps.mysql.gtid import Gtid
from tiphys.binlogs.rows import ROW_EVENTS, TABLE_ID, TABLE_MAP, EventBody, TableMap, count_rows, read_table_map
from tiphys.binlogs.statements import Name, classify, without_credentials

STATEMENT_CHARACTERS = 8192
_TRANSACTION_CONTROL = re.compile(r"BEGIN|COMMIT|ROLLBACK|SAVEPOINT|XA START|XA END")


class Change(NamedTuple):
    """What was done to one table: insert, update, delete, or the first word of a statement."""

    kind: str
    name: Name = Name()


@dataclass(slots=True)
class Summary:
    """One transaction.

    Attributes:
        gtid: its identifier.
        committed: when.
        history: the id of the history that holds it.
        changes: each with its number of rows; None for a statement, and for rows that could not be counted.
        statement: the text of its DDL, without credentials; a long one ends with an ellipsis.
    """

    gtid: Gtid
    committed: datetime
    history: str
    changes: dict[Change, int | None] = field(default_factory=dict)
    statement: str = ""


def summarize(transaction: Transaction, reader: BinlogReader, history: str) -> Summary:
    """Read the events of the transaction that `reader` has just yielded."""
    summary = Summary(transaction.gtid, transaction.committed, history)
    _add_events(summary, transaction.events, reader)
    return summary


def _add_events(summary: Summary, events: Iterator[Event], reader: BinlogReader) -> None:
    tables: dict[bytes, TableMap] = {}
    for event in events:
        code = event.type
        if code == TABLE_MAP:
            tables[event.data[TABLE_ID]] = read_table_map(event, reader.checksum_bytes)
        elif code in ROW_EVENTS and (table := tables.get(event.data[TABLE_ID])):
            change = Change(ROW_EVENTS[code], Name(table.schema, table.table))
            before, rows = summary.changes.get(change, 0), count_rows(event, table, reader.checksum_bytes)
            summary.changes[change] = None if before is None or rows is None else before + rows
        elif code == QUERY:
            _add_statement(summary, *reader.statement(event))
        elif code == PAYLOAD:
            _add_events(summary, *_decompress(event, reader.checksum_bytes))


def _add_statement(summary: Summary, schema: str, sql: str) -> None:
    if _TRANSACTION_CONTROL.match(sql):
        return
    kind, names = classify(sql, schema)
    summary.changes |= {Change(kind, name): None for name in names or [Name()]}
    text = "; ".join(filter(None, [summary.statement, without_credentials(sql)]))
    summary.statement = text if len(text) <= STATEMENT_CHARACTERS else text[:STATEMENT_CHARACTERS] + "..."


def _decompress(payload: Event, checksum_bytes: int) -> tuple[Iterator[Event], BinlogReader]:
    """Return the events inside a compressed transaction, which have no checksums, and their reader."""
    body = EventBody(payload, payload_header(payload)[1], checksum_bytes)
    plain = zstandard.ZstdDecompressor().stream_reader(cast(IO[bytes], body), read_across_frames=True, closefd=False)
    file = io.BufferedReader(cast(io.RawIOBase, plain))
    reader = BinlogReader(file.read)

    def events() -> Iterator[Event]:
        while header := file.read(HEADER.size):
            event, _ = reader.read_event(header)
            yield event
            deque(event.rest, maxlen=0)

    return events(), reader
