"""Applies the edits that the replay analysis planned to the events of a transaction."""

from collections.abc import Iterable, Iterator
from itertools import groupby
from typing import NamedTuple

from steps.backups.binlogs.impact.script import OMIT, OMIT_ROWS, UNCHANGED, Position, Rewrite, RowRule, Script
from steps.backups.binlogs.statements.query_event import control_event, read_query
from steps.clients.mysql.binlog.events import QUERY, Event
from steps.clients.mysql.binlog.payload import plain_events
from steps.clients.mysql.binlog.row_images import (
    CASCADES_LOGGED,
    END_OF_STATEMENT,
    NO_FOREIGN_KEY_CHECKS,
    Image,
    Row,
    flags_of,
    read_rows,
    rearrange_map,
    with_flags,
    write_rows,
)
from steps.clients.mysql.binlog.rows import ROW_EVENTS, TABLE_ID, TABLE_MAP, TableMap, read_table_map
from steps.clients.mysql.binlog.scanner import Handling
from steps.clients.mysql.tokens import Name

_ROWS_QUERY = 29
"""Type code of the Rows_query event, which holds the SQL text of a row change. The applier does not need it."""


class _Mapped(NamedTuple):
    event: Event
    layout: TableMap
    rule: RowRule


def edit_transaction(script: Script, start: Position, events: Iterable[Event], checksum_bytes: int) -> Iterator[Event]:
    """Yield the events of the transaction at `start`, edited for the restored copy."""
    events = script.replacements.get(start, events)
    if script.is_emptied(start):
        gtid_event = next(iter(events))
        yield gtid_event
        yield from _empty_transaction(gtid_event, checksum_bytes)
    elif script.rules or start in script.edits:
        yield from _edited(script, start, events, checksum_bytes)
    else:
        yield from map(_without_cascades, plain_events(events, checksum_bytes))


def _edited(script: Script, start: Position, events: Iterable[Event], checksum_bytes: int) -> Iterator[Event]:
    edits, in_transaction = script.edits.get(start, {}), False
    tables: dict[bytes, _Mapped] = {}
    unsent: list[_Mapped] = []
    for index, event in enumerate(plain_events(events, checksum_bytes)):
        code, edit = event.type, edits.get(index)
        if code == TABLE_MAP:
            layout = read_table_map(event, checksum_bytes)
            rule = script.rule(Name(layout.schema, layout.table), Position(start.piece, start.transaction, index))
            tables[event.data[TABLE_ID]] = mapped = _Mapped(event, layout, rule)
            unsent.append(mapped)
        elif code in ROW_EVENTS:
            if not tables[event.data[TABLE_ID]].rule.cascades:
                event = _without_cascades(event)
            if edits or any(table.rule is not UNCHANGED for table in tables.values()):
                omitted = edit if isinstance(edit, set) else set()
                yield from _as_statements(event, tables[event.data[TABLE_ID]], omitted, checksum_bytes)
            else:
                yield from (*(table.event for table in unsent), event)
            unsent = []
            if flags_of(event) & END_OF_STATEMENT:
                tables = {}
        elif isinstance(edit, Rewrite):
            yield from _rewritten(event, edit, in_transaction, checksum_bytes)
        elif code != _ROWS_QUERY:
            in_transaction |= code == QUERY
            yield event


def handling_under(rule: RowRule) -> Handling:
    """Return how a scanner can treat a table's events so that the result is that of `edit_transaction`."""
    if rule is UNCHANGED:
        return Handling.PASS
    return Handling.OMIT if rule == OMIT_ROWS else Handling.SHOW


def _without_cascades(event: Event) -> Event:
    """Turn off foreign key actions for a delete event whose cascades have their own events. Return others unchanged.

    The applier would otherwise cascade from every deleted row. The source does not if REPLACE keeps the referenced key.
    """
    if ROW_EVENTS.get(event.type) == "delete" and flags_of(event) & CASCADES_LOGGED:
        return with_flags(event, NO_FOREIGN_KEY_CHECKS)
    return event


def _rewritten(event: Event, rewrite: Rewrite, in_transaction: bool, checksum_bytes: int) -> Iterator[Event]:
    if rewrite != OMIT:
        query = read_query(event, checksum_bytes)
        yield query.rewritten(rewrite.sql, checksum_bytes, check_foreign_keys=rewrite.check_foreign_keys)
    elif not in_transaction:
        yield from _empty_transaction(event, checksum_bytes)


def _empty_transaction(like: Event, checksum_bytes: int) -> list[Event]:
    """Return the events that replace those of a transaction, so that the replica still records its GTID."""
    return [control_event(like, sql, checksum_bytes) for sql in ("BEGIN", "COMMIT")]


def _as_statements(event: Event, table: _Mapped, omitted: set[int], checksum_bytes: int) -> Iterator[Event]:
    """Yield a row event as self-contained statements, each with its own table map event.

    This allows rows to be omitted without affecting the other events of the original statement.
    """
    rule, map_event, layout = table.rule, table.event, table.layout
    if rule.omit:
        return
    unchecked = rule.unchecked and ROW_EVENTS[event.type] != "delete"
    event = with_flags(event, END_OF_STATEMENT | (NO_FOREIGN_KEY_CHECKS if unchecked else 0))
    if not (omitted or rule.sources or rule.changes_only):
        yield from (map_event, event)
        return
    rows = remaining_rows(event, layout, rule, omitted, checksum_bytes)
    if rule.sources:
        map_event = rearrange_map(map_event, layout, rule.sources, rule.added, checksum_bytes)
        layout = read_table_map(map_event, checksum_bytes)
    for _, same_columns in groupby(rows, key=lambda row: sorted(row.after or ())):
        yield from (map_event, write_rows(event, layout, list(same_columns), checksum_bytes))


def remaining_rows(
    event: Event, layout: TableMap, rule: RowRule, omitted: set[int], checksum_bytes: int
) -> Iterator[Row]:
    """Return an event's rows as the copy gets them, without omitted rows and updates that have no column left."""
    rows = (_fit(row, rule) for at, row in enumerate(read_rows(event, layout, checksum_bytes)) if at not in omitted)
    return (row for row in rows if row.before is None or row.after is None or row.after)


def _fit(row: Row, rule: RowRule) -> Row:
    if rule.changes_only and row.before is not None and row.after is not None:
        kept = {*row.changed, *rule.always_set}
        row = row._replace(after={at: value for at, value in row.after.items() if at in kept})
    if not rule.sources:
        return row
    moves = {source: at for at, source in enumerate(rule.sources) if source is not None}

    def moved(image: Image | None) -> Image | None:
        return None if image is None else {moves[at]: value for at, value in image.items() if at in moves}

    return Row(moved(row.before), moved(row.after), frozenset(moves[at] for at in row.diffs if at in moves))
