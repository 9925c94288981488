"""Supports recovering selected tables: limits the restore to them, and finds other tables that the replay needs."""

from collections import defaultdict
from collections.abc import Collection
from dataclasses import replace

from steps.backups.binlogs.impact.catalog import Catalog, Table
from steps.backups.binlogs.statements.definition import ForeignKey
from steps.backups.dump_format.metadata import RestorePlan, SchemaPlan
from steps.backups.dump_format.server_schema import SYSTEM_SCHEMAS
from steps.clients.mysql.binlog.events import Event
from steps.clients.mysql.binlog.row_images import CASCADES_LOGGED, flags_of
from steps.clients.mysql.binlog.rows import ROW_EVENTS, TableMap
from steps.clients.mysql.binlog.scanner import Handling
from steps.clients.mysql.tokens import Name


def narrowed(dump: RestorePlan, only: Collection[Name]) -> RestorePlan:
    """Return a restore plan that loads only the tables in `only`, or the whole dump if `only` is empty.

    The plan still creates every schema, because tables created during the replay inherit their schema's character set.
    """

    def part(schema: SchemaPlan) -> SchemaPlan:
        tables = tuple(table for table in schema.tables if Name(schema.name, table.meta.table) in only)
        return replace(schema, tables=tables, views=(), partial=True)

    return replace(dump, whole=False, users="", schemas=tuple(map(part, dump.schemas))) if only else dump


class Dependencies:
    """Finds the additional tables that a partial recovery needs, by tracking foreign keys throughout the replay."""

    def __init__(self, catalog: Catalog) -> None:
        self._catalog = catalog
        self._keys: dict[Table, set[ForeignKey]] = defaultdict(set)
        self.has_unlogged_updates = False
        self.note_keys()

    def note_keys(self) -> None:
        """Record the foreign keys that the restored copy currently has. Call this after each statement."""
        for table in self._catalog.copy.values() if self._catalog.only else ():
            self._keys[table].update(table.copy.foreign.values() if table.copy else ())

    def note_rows(self, event: Event, layout: TableMap) -> None:
        """Record whether the binlog contains an update whose foreign key cascades were not logged."""
        if self._catalog.only and ROW_EVENTS[event.type] == "update" and layout.schema not in SYSTEM_SCHEMAS:
            self.has_unlogged_updates |= not flags_of(event) & CASCADES_LOGGED

    def handling(self, layout: TableMap) -> Handling:
        """Return which of a table's row events `note_rows` still needs."""
        is_needed = self._catalog.only and not self.has_unlogged_updates and layout.schema not in SYSTEM_SCHEMAS
        return Handling.SHOW_UNLOGGED_UPDATES if is_needed else Handling.PASS

    def lacking(self) -> set[Name]:
        """Return the additional tables that the replay needs. These tables may in turn need further tables.

        A table is needed in three cases:

        - A loaded table is derived from it.
        - It is the foreign key parent of a table that has a conflict.
        - It is the parent in a foreign key with an ON UPDATE action, and some update was logged without its cascades.
          The foreign keys of a table that is not loaded are unknown, so a cascade through it would go unnoticed.
        """
        if not self._catalog.only:
            return set()
        origins = {origin for origin in self._catalog.hints.needed if isinstance(origin, Name)}
        parents = {
            key.parent
            for table, keys in self._keys.items()
            for key in keys
            if table.cause or (key.on_update and self.has_unlogged_updates)
        }
        return (origins | parents) - self._catalog.only
