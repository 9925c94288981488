"""Finds row events for rows that differ in the restored copy because of a skipped transaction."""

from collections.abc import Iterable
from dataclasses import replace
from typing import NamedTuple

from steps.backups.binlogs.impact.catalog import Catalog, Step, Table
from steps.backups.binlogs.impact.differences import Values, key_of, keys_of
from steps.backups.binlogs.impact.script import OMIT_ROWS, UNCHANGED, Position, RowRule
from steps.backups.binlogs.statements.definition import Definition, ForeignKey
from steps.backups.dump_format.server_schema import SYSTEM_SCHEMAS
from steps.clients.mysql.binlog.events import Event
from steps.clients.mysql.binlog.row_images import CASCADES_LOGGED, Row, flags_of, read_rows
from steps.clients.mysql.binlog.rows import ROW_EVENTS, TableMap
from steps.clients.mysql.binlog.scanner import Handling
from steps.clients.mysql.tokens import Name


class RowChange(NamedTuple):
    """A change to one row, with values keyed by column ID. `after` also includes the unchanged values from `before`."""

    before: Values | None
    after: Values | None
    changed: frozenset[str]

    @classmethod
    def of(cls, row: Row, table: Definition) -> RowChange:
        """Convert a decoded row, dropping its trailing hidden columns."""
        ids = [column.id for column in table.columns]
        before, after = (
            None if image is None else {ids[at]: value for at, value in image.items() if at < len(ids)}
            for image in (row.before, row.after)
        )
        changed = frozenset(ids[at] for at in row.changed if at < len(ids))
        return cls(before, None if after is None else {**(before or {}), **after}, changed)


class Route(NamedTuple):
    """The decision on how to handle a table's row events. It remains valid until the catalog changes.

    Attributes:
        rule: The rule for sending the events.
        misfit: The reason why the events are omitted, or an empty string.
        inspect: Whether the events can affect rows that differ between the servers, in this table or a related one.
    """

    rule: RowRule
    misfit: str = ""
    inspect: bool = False


class RowChanges:
    """Analyzes table map and row events.

    Attributes:
        version: Incremented if `handling` may give another result although the catalog's version is the same.
    """

    def __init__(self, catalog: Catalog) -> None:
        self._catalog, self._script = catalog, catalog.script
        self._routes: dict[TableMap, Route] = {}
        self._version = catalog.version
        self.version = 0
        self._mapped: set[Name] = set()
        """The tables that the current statement may change. Their table map events precede its first row event."""
        self._next_map: Position | None = None

    def map_table(self, step: Step, layout: TableMap) -> Route:
        """Decide how to handle the row events that follow a table map event, and record that rule in the script."""
        if self._version != self._catalog.version:
            self._routes, self._version = {}, self._catalog.version
        if step.position != self._next_map:
            self._mapped.clear()
        name = Name(layout.schema, layout.table)
        self._mapped.add(name)
        self._next_map = Position(step.position.piece, step.position.transaction, step.position.event + 1)
        if (route := self._routes.get(layout)) is None:
            route = self._routes[layout] = self._route(name, layout)
            self._script.set_rule(name, step.position, route.rule)
        return route

    def handling(self, layout: TableMap) -> Handling:
        """Return which of a table's row events `map_table`, `change_rows` and `delete_rows` need."""
        route = self._routes.get(layout) if self._version == self._catalog.version else None
        if route is None:
            # `map_table` must record the table's rule.
            return Handling.SHOW
        name = Name(layout.schema, layout.table)
        if not route.inspect:
            handling = Handling.PASS
        elif route.misfit and self._is_irrelevant(name):
            handling = Handling.OMIT | self._hidden_cascades(name)
        else:
            return Handling.SHOW
        if self._catalog.is_partial and any(self._catalog.below_excluded()):
            handling |= Handling.SHOW_UNLOGGED_DELETES
        return handling

    def _hidden_cascades(self, parent: Name) -> Handling:
        """Return which of a table's omitted row events can reach a child table without being logged."""
        handling = Handling.PASS
        for _, foreign in self._catalog.children(parent):
            if foreign.on_update:
                handling |= Handling.SHOW_UNLOGGED_UPDATES
            if foreign.on_delete:
                handling |= Handling.SHOW_UNLOGGED_DELETES
        return handling

    def _is_irrelevant(self, name: Name) -> bool:
        """Return whether more omitted changes to a table can matter only through `_hidden_cascades`."""
        catalog = self._catalog
        table = catalog.source.get(name)
        if table is None or not table.frozen:
            # The first omitted change must be recorded.
            return False
        if catalog.wants(name) or table.origin in catalog.hints.needed or table in catalog.copy.values():
            # The table's conflict is reported, with its transactions.
            return False
        # A child whose rows differ from the source may refer to a row that is removed.
        return name not in catalog.copy and not any(child.rows for child, _ in catalog.children(name))

    def change_rows(self, step: Step, event: Event, layout: TableMap, route: Route, checksum_bytes: int) -> None:
        """Analyze a row event."""
        name = Name(layout.schema, layout.table)
        if (table := self._catalog.source.get(name)) is None:
            return
        kind = ROW_EVENTS[event.type]
        table.diverged |= step.skipped
        if not step.skipped:
            self._check_table(step, name, table, kind, route)
        hidden_cascades = kind != "insert" and not flags_of(event) & CASCADES_LOGGED
        cascades_only_on_source = step.skipped or route.misfit or (route.rule.unchecked and kind == "update")
        if hidden_cascades and cascades_only_on_source:
            self._record_cascades(step, name, kind, set())
        if route.misfit or (definition := described_by(table, layout)) is None:
            # A skipped change makes the table's rows differ from the source, even while its events are being omitted.
            # Record the difference, because a later rename may give the table its old name back.
            if step.skipped:
                table.rows.unknown_missing = table.rows.unknown_extra = True
                self._forget_routes()
            return
        changes = (RowChange.of(row, definition) for row in read_rows(event, layout, checksum_bytes))
        may_be_cascade = kind == "delete" and not hidden_cascades
        omitted = self._apply_rows(step, name, definition, changes, may_be_cascade)
        if not step.skipped and (reason := lost_values(table, kind)):
            table.conflict(step.gtid, reason)
        if omitted and not step.skipped:
            self._script.edit(step.position, omitted)
            if hidden_cascades:
                self._record_cascades(step, name, kind, set())
        if omitted:
            self._forget_routes()

    def _check_table(self, step: Step, name: Name, table: Table, kind: str, route: Route) -> None:
        """Record the conflicts that a replayed event causes whatever its rows are."""
        if route.misfit:
            self._omit_event(step, name, table, route.misfit)
            for child, _ in self._catalog.children(name) if kind != "insert" else ():
                if child.rows.has_extra:
                    child.conflict(step.gtid, f"may remove a row of {name} that is referenced by rows in the copy")
        elif kind != "delete" and (lost := self._catalog.lost_parents(table)):
            table.conflict(step.gtid, f"writes rows that may reference rows of {lost[0]} that are not in the copy")

    def _apply_rows(
        self, step: Step, name: Name, definition: Definition, changes: Iterable[RowChange], may_be_cascade: bool
    ) -> set[int]:
        """Follow the changes of one event, and return the indexes of those that the copy does not get."""
        table = self._catalog.source[name]
        omitted = set()
        for index, change in enumerate(changes):
            wrong_cascade = may_be_cascade and not step.skipped and self._check_cascade(step, table, definition, change)
            if step.skipped or wrong_cascade or not self._apply(step, name, table, definition, change):
                table.rows.leave_out(definition, *change)
                omitted.add(index)
        return omitted

    def delete_rows(self, step: Step, event: Event, layout: TableMap) -> None:
        """Record a conflict for each table that a delete may affect by cascading through an excluded table.

        The foreign keys of excluded tables are unknown, so every delete is assumed to cause such a cascade.
        """
        if flags_of(event) & CASCADES_LOGGED or layout.schema in SYSTEM_SCHEMAS or not self._catalog.is_partial:
            return
        for child, parent in self._catalog.below_excluded():
            child.conflict(step.gtid, f"may cascade through {parent} to it, which the binary log does not record")
            self._catalog.findings += 1

    def _forget_routes(self) -> None:
        self._routes.clear()
        self.version += 1

    def _route(self, name: Name, layout: TableMap) -> Route:
        catalog, table = self._catalog, self._catalog.find(name)
        if table is None:
            return Route(UNCHANGED)
        if not catalog.follows(name):
            return Route(OMIT_ROWS, catalog.why_not_followed(name), inspect=True)
        try:
            rule = fit(table, layout)
        except DoesNotFit as error:
            return Route(OMIT_ROWS, str(error), inspect=True)
        table.rearranged |= bool(rule.sources)
        parents = [foreign.parent for foreign in table.copy.foreign.values()] if table.copy else []
        if not all(map(catalog.follows, parents)):
            rule = replace(rule, unchecked=True)
        children = [child for child, _ in catalog.children(name)]
        related = [*filter(None, map(catalog.copy.get, parents)), *children]
        differs = (
            table.source is not table.copy
            or rule != UNCHANGED
            or any(candidate.rows for candidate in (table, *related))
        )
        if any(child.has_differed or child.frozen or child.source is not child.copy for child in children):
            rule = replace(rule, cascades=True)
        return Route(rule, inspect=differs or table.origin in catalog.hints.counted)

    def _omit_event(self, step: Step, name: Name, table: Table, misfit: str) -> None:
        if not table.frozen:
            self._forget_routes()
        # `table.replaces` means that a name conflict was already recorded for the table's CREATE TABLE statement.
        if not table.replaces:
            table.freeze(step.gtid, f"changes rows, but {misfit}")
        if (other := self._catalog.copy.get(name)) not in (None, table) and not table.replaces:
            other.conflict(step.gtid, "changes rows of another table that has this name at the source")

    def _record_cascades(self, step: Step, parent: Name, kind: str, seen: set[Table]) -> None:
        """Record the source's cascaded changes to child tables. MySQL does not log them before version 9.6."""
        for child, foreign in self._catalog.children(parent):
            action = foreign.on_delete if kind == "delete" else foreign.on_update
            if not action or child in seen:
                continue
            deletes = (kind, action) == ("delete", "CASCADE")
            if not step.skipped:
                child.conflict(step.gtid, f"may cascade from {parent} to it, which the binary log does not record")
            child.rows.cascaded.add(foreign.columns)
            if not deletes:
                child.rows.changed_anywhere |= set(foreign.columns)
                child.rows.unknown_missing |= bool(child.source and set(foreign.columns) & set(child.source.key))
            self._forget_routes()
            for name in [name for name, table in self._catalog.copy.items() if table is child]:
                self._record_cascades(step, name, "delete" if deletes else "update", seen | {child})

    def _check_cascade(self, step: Step, table: Table, definition: Definition, delete: RowChange) -> bool:
        """Return whether a delete may be the logged cascade from a parent that the row has only on the source.

        If so, the conflict includes the descendants, because their cascades precede this event and are applied.
        """
        key = key_of(delete.before, definition.key)
        differing = table.rows.changed_anywhere.union(table.rows.changed.get(key, ()) if key is not None else ())
        for foreign in definition.foreign.values():
            if foreign.on_delete == "CASCADE" and foreign.parent in self._mapped and differing & set(foreign.columns):
                reason = f"may cascade from a row of {foreign.parent} that only a skipped transaction made the parent"
                for affected in self._catalog.with_descendants(table):
                    affected.conflict(step.gtid, reason)
                return True
        return False

    def _apply(self, step: Step, name: Name, table: Table, definition: Definition, change: RowChange) -> bool:
        """Return whether a row change can be applied to the restored copy. Any conflict is recorded on the table."""
        rows, (before, after, changed) = table.rows, change
        key = key_of(before, definition.key)
        if before is not None and key in rows.missing:
            if after is not None or rows.unknown_extra or rows.cascaded or key in rows.only_in_copy:
                table.conflict(step.gtid, "changes a row that is not in the copy; that change is left out")
            return False
        if reason := self._blocking_reason(step, name, table, definition, change):
            table.conflict(step.gtid, f"{reason}; that change is left out")
            return False
        if after is not None and (counter := after.get(definition.counter)):
            table.next_id = max(table.next_id, int.from_bytes(counter, "little") + 1)
        if (differing := rows.apply(definition, before, after)) and after is not None:
            automatic = {column.id for column in definition.columns if column.on_update}
            if (differing & changed) - automatic or any(column.generated for column in definition.columns):
                table.conflict(step.gtid, "updates values that a skipped transaction changed, and may be based on them")
        return True

    def _blocking_reason(self, step: Step, name: Name, table: Table, definition: Definition, change: RowChange) -> str:
        """Return the reason why a row change must be omitted, or an empty string."""
        rows, (before, after, changed) = table.rows, change
        if before is not None and rows.unknown_missing:
            return "changes a row that a skipped transaction may have written"
        unique = definition.unique.values()
        if (keys_of(after, unique) - keys_of(before, unique)) & rows.only_in_copy:
            return "writes a key that a row in the copy still has"
        counter = after.get(definition.counter) if after and definition.counter in changed else None
        if counter and int.from_bytes(counter, "little") < rows.reserved:
            return "reuses an AUTO_INCREMENT value that an older row in the copy may have"
        for foreign in table.copy.foreign.values() if table.copy else ():
            parent = self._catalog.copy.get(foreign.parent)
            wanted = key_of(after, foreign.columns, referenced_columns(parent, foreign))
            if parent and changed & set(foreign.columns) and wanted in parent.rows.only_in_source:
                return f"refers to a row of {foreign.parent} that is not in the copy"
        for child, foreign in self._catalog.children(name) if before is not None else ():
            columns = referenced_columns(table, foreign)
            if (after is None or changed & set(columns)) and _may_have_child(child, before, columns, foreign):
                child.conflict(step.gtid, f"removes a row of {name} that rows in the copy may refer to")
                if not (foreign.on_delete if after is None else foreign.on_update):
                    return "removes a row that rows in the copy may refer to"
        return ""


def referenced_columns(parent: Table | None, foreign: ForeignKey) -> tuple[str, ...]:
    """Return the IDs of the columns that a foreign key references, or an empty tuple if they are unknown."""
    if parent is None or parent.source is None:
        return ()
    return parent.source.ids(foreign.referenced) if foreign.referenced else parent.source.key


def _may_have_child(child: Table, parent_row: Values | None, columns: tuple[str, ...], foreign: ForeignKey) -> bool:
    """Return whether `parent_row` may be referenced by a child row that exists only in the restored copy."""
    value = key_of(parent_row, columns, foreign.columns)
    # Earlier cascades of this foreign key may have left orphaned child rows in the restored copy.
    # Ignore these orphans, because their parent rows are already gone.
    unknown = child.rows.unknown_extra or child.rows.cascaded - {foreign.columns}
    return bool(unknown) or value in child.rows.only_in_copy or (not columns and child.rows.has_extra)


class DoesNotFit(Exception):
    """A table's row events cannot be applied to the restored copy. The message gives the reason."""


def described_by(table: Table, layout: TableMap) -> Definition | None:
    """Return a table's definition on the source if it matches a table map event, or None otherwise.

    The event can have extra trailing columns, which are the hidden columns of functional indexes.
    """
    codes = [column.code for column in table.source.columns] if table.source else []
    return table.source if codes and layout.real_types[: len(codes)] == codes else None


def fit(table: Table, layout: TableMap) -> RowRule:
    """Return the rule for applying a table's row events to the restored copy.

    Raises DoesNotFit if no rule gives a correct result.
    """
    if table.source is table.copy and not table.rows and not table.skipped_names:
        return UNCHANGED
    source, copy = described_by(table, layout), table.copy
    if source is None or copy is None:
        raise DoesNotFit("a skipped transaction changed the table, and its new definition could not be determined")
    positions = {column.id: at for at, column in enumerate(source.columns)}
    for column in copy.columns:
        if column.id in positions and column.storage != source.columns[positions[column.id]].storage:
            raise DoesNotFit(f"a skipped statement changed the type of column {column.name}")
        if column.id not in positions and (column.id in copy.key or not column.code):
            raise DoesNotFit(f"a skipped statement dropped column {column.name}, which the copy needs")
    rule = UNCHANGED
    if (sources := tuple(positions.get(column.id) for column in copy.columns)) != tuple(positions.values()):
        added = {at: column.code for at, column in enumerate(copy.columns) if column.id not in positions}
        rule = RowRule(sources=sources, added=added)
    if table.rows.changed or table.rows.changed_anywhere:
        generated = tuple(at for at, column in enumerate(source.columns) if column.generated)
        rule = replace(rule, changes_only=True, always_set=generated)
    return rule


def lost_values(table: Table, kind: str) -> str:
    """Return why an insert or update would store different values in the restored copy, or an empty string."""
    if kind == "delete" or table.source is None or table.copy is None or table.source is table.copy:
        return ""
    in_source, in_copy = ({column.id for column in definition.columns} for definition in (table.source, table.copy))
    if dropped := [column.name for column in table.source.columns if column.id not in in_copy]:
        return f"writes rows, whose values in column {', '.join(dropped)} are lost because the copy lacks it"
    required = [
        column.name
        for column in table.copy.columns
        if column.id not in in_source
        and (not column.can_be_omitted if kind == "insert" else column.generated or column.on_update)
    ]
    return f"writes rows without a value for column {', '.join(required)}, which needs one" if required else ""
