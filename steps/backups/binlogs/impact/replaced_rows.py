"""Finds REPLACE statements whose effect on child tables cannot be reproduced.

MySQL 9.7 does not cascade if REPLACE keeps a parent row's referenced key. The statement is logged as a delete and an
insert, and an applier does cascade from that delete, unless the event turns off foreign key checks.
"""

from collections import deque
from collections.abc import Iterator

from steps.backups.binlogs.impact.catalog import Catalog, Step, Table
from steps.backups.binlogs.impact.differences import key_of
from steps.backups.binlogs.impact.row_changes import RowChange, described_by, referenced_columns
from steps.backups.binlogs.impact.script import RowRule
from steps.backups.binlogs.statements.definition import ForeignKey
from steps.clients.mysql.binlog.events import Event
from steps.clients.mysql.binlog.row_images import CASCADES_LOGGED, NO_FOREIGN_KEY_CHECKS, flags_of, read_rows
from steps.clients.mysql.binlog.rows import ROW_EVENTS, TableMap
from steps.clients.mysql.binlog.scanner import Handling
from steps.clients.mysql.tokens import Name


class ReplacedRows:
    """Follows the row events of each statement, and records conflicts for the child tables of a REPLACE."""

    def __init__(self, catalog: Catalog) -> None:
        self._catalog = catalog
        self._deleted_from: set[Name] = set()
        self._recent: dict[Name, deque[tuple[Event, TableMap]]] = {}
        """The statement's last update and delete events for each table. Those of a cascade precede the parent's."""

    def follow(self, step: Step, event: Event, layout: TableMap, rule: RowRule, checksum_bytes: int) -> None:
        """Analyze a row event of a transaction that is replayed."""
        flags, kind = flags_of(event), ROW_EVENTS[event.type]
        if kind != "insert" and flags & CASCADES_LOGGED:
            name = Name(layout.schema, layout.table)
            self._recent.setdefault(name, deque(maxlen=8)).append((event, layout))
            if kind == "delete" and not flags & NO_FOREIGN_KEY_CHECKS:
                self._deleted_from.add(name)
        elif self._deleted_from and (name := Name(layout.schema, layout.table)) in self._deleted_from:
            self._check(step, name, (event, layout), rule, checksum_bytes)

    def handling(self, layout: TableMap) -> Handling:
        """Return which of a table's row events `follow` needs."""
        children = self._catalog.children(Name(layout.schema, layout.table))
        return Handling.SHOW_REPLACE if any(foreign.on_delete for _, foreign in children) else Handling.PASS

    def end_statement(self) -> None:
        self._deleted_from.clear()
        self._recent.clear()

    def _check(self, step: Step, name: Name, insert: tuple[Event, TableMap], rule: RowRule, checksum: int) -> None:
        for child, foreign in self._catalog.children(name):
            if not foreign.on_delete:
                continue
            if rule.cascades:
                reason = f"replaces a row of {name}, which may cascade to it only in the copy"
            elif self._has_cascaded(child, foreign, insert, checksum):
                reason = (
                    f"replaces a row of {name}, which may have cascaded to it only on the secondary whose binary log "
                    "was archived"
                )
            else:
                continue
            self._catalog.findings += 1
            for table in self._catalog.with_descendants(child):
                table.conflict(step.gtid, reason)

    def _has_cascaded(self, child: Table, foreign: ForeignKey, insert: tuple[Event, TableMap], checksum: int) -> bool:
        """Return whether the statement has removed a child's reference to the key that it now inserts again."""
        source = self._catalog.source
        events = [item for name, items in self._recent.items() if source.get(name) is child for item in items]
        if not events or (parent := source.get(foreign.parent)) is None:
            return False
        # Assume that the keys match if the parent is not loaded, or if an event is too large to be read twice.
        if parent.source is None or any(event.rest for event, _ in (insert, *events)):
            return True
        columns = referenced_columns(parent, foreign)
        inserted = {key_of(row.after, columns, foreign.columns) for row in _changes(parent, *insert, checksum)}
        removed = {key_of(row.before, foreign.columns) for item in events for row in _changes(child, *item, checksum)}
        return bool(inserted & removed - {None})


def _changes(table: Table, event: Event, layout: TableMap, checksum_bytes: int) -> Iterator[RowChange]:
    if definition := described_by(table, layout):
        yield from (RowChange.of(row, definition) for row in read_rows(event, layout, checksum_bytes))
