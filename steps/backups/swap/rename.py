"""Replaces live tables with staged tables in one atomic RENAME TABLE.

MySQL cannot move a table that has triggers to another schema. A new table with triggers is therefore moved into the
live schema under a temporary name before the swap. An old table with triggers is moved out after the swap. All other
tables move directly between schemas.

If a live table is involved, all of this happens under LOCK TABLES, so clients normally see no intermediate state.
However, the locks are lost if the session ends. Each step therefore leaves the live tables usable, and starts from the
current state of the schemas so that a repeated run can continue.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable
from dataclasses import replace

from steps.backups.dump_format.coverage import COMPLETE
from steps.backups.dump_format.metadata import RestorePlan
from steps.backups.loading import state
from steps.backups.swap import children as swap_children
from steps.backups.swap import constraints, displaced_tables
from steps.backups.swap import triggers as swap_triggers
from steps.backups.swap.catalog import CHECK, FOREIGN_KEY, TRIGGER, Attached, Catalog, read_catalog
from steps.backups.swap.programs import has_collation
from steps.backups.swap.short_locks import TryAgain, lock_tables
from steps.backups.swap.staging import ForeignKey, Name, TemporaryNames, create_schema_statement, live_name, qualified
from steps.backups.swap.triggers import Trigger
from steps.clients.mysql.connection import Connection, query, quoted
from steps.cluster.state.restores.scope import ExistingObjects
from steps.cluster.state.restores.state import SCHEMA, Restore
from steps.core.errors import Refused, StepError
from steps.core.log import log

Guard = Callable[[Connection], Collection[Name]]
"""Checks the locked tables, and returns those whose replacement already has the right AUTO_INCREMENT counter."""


class Swap:
    """The table swap of one restore.

    Args:
        state_connection: A separate session for the restore's state tables, which are not accessible under LOCK TABLES.
        plan: The staged tables, with their live names.
        triggers: The triggers of those tables.
        keep_children: If other tables have foreign keys to the replaced tables, point those keys at the new tables
            instead of refusing the swap.
    """

    def __init__(
        self,
        state_connection: Connection,
        restore: Restore,
        plan: RestorePlan,
        triggers: list[Trigger],
        keep_children: bool = False,
    ) -> None:
        self._keep_children = keep_children
        self._state, self._restore, self._plan, self._triggers = state_connection, restore, plan, triggers
        self._names = TemporaryNames(restore)
        self._new = {live_name(table) for table in plan.tables}
        self._with_triggers = {trigger.table for trigger in triggers}
        self._constraints, self._outward = constraints.planned_constraints(plan)
        self._pending, self._swapped = state.swap_markers(restore)

    def check_names(self, connection: Connection) -> None:
        """Raise Refused if a table that is not being replaced uses the name of a restored trigger or constraint."""
        wanted = self._constraints | {Attached(item.table, TRIGGER, item.name) for item in self._triggers}
        identities = {item.identity for item in wanted}
        taken = sorted(
            f"{item.kind} {item.name} of {'.'.join(item.table)}"
            for item in read_catalog(connection, self._names.schemas).attached
            if item.identity in identities and not self._is_old(item.table) and not self._is_temporary(item.table)
        )
        if taken:
            raise Refused(
                "Other tables already use trigger or constraint names that the restored tables need: "
                f"{', '.join(taken[:20])}. These names must be unique within a schema. Rename those objects, then run "
                "the restore again."
            )

    def run(self, connection: Connection, guard: Guard | None = None) -> None:
        """Make one attempt to swap the staged and live tables. `with_short_locks` provides the connection."""
        catalog = self._read(connection)
        if self._swapped not in catalog.tables:
            self.check_names(connection)
            self._record_old_objects(connection, catalog)
            for table, keys in self._outward.items():  # Under LOCK TABLES, a key to a missing table cannot be added.
                if (staged := self._names.staged(table)) in catalog.tables:
                    orphaned = [key for key in keys if key.parent not in catalog.tables]
                    self._add_missing_keys(connection, staged, orphaned, catalog)
            if any(self._outward.values()):
                catalog = self._read(connection)
        self._create_schemas(connection)
        to_lock = self._to_lock(catalog)
        if guard is None and self._swapped not in catalog.tables and all(map(self._is_private, to_lock)):
            # No client can use these tables yet, and LOCK TABLES makes a RENAME of many tables much slower.
            self._prepare(connection, catalog, ())
            self._rename(connection, self._read(connection))
            return
        lock_tables(connection, to_lock)
        locked = self._read(connection)
        if replace(locked, schemas=catalog.schemas) != catalog:
            # Start over, because DDL that ran before the lock was granted may have changed the table definitions.
            raise TryAgain
        if self._swapped not in locked.tables:
            self._prepare(connection, locked, guard(connection) if guard else ())
            self._rename(connection, self._read(connection))
        self._move_old_tables(connection)
        self._finish_new_tables(connection)
        query(connection, "UNLOCK TABLES")

    def _old_schemas(self) -> dict[str, str]:
        return displaced_tables.read_displaced(self._state, self._restore).schemas

    def _child_keys(self) -> list[displaced_tables.Move]:
        return displaced_tables.read_displaced(self._state, self._restore).of(swap_children.KEPT, swap_children.LOST)

    def _read(self, connection: Connection) -> Catalog:
        staging = self._names.schemas
        parents = {key.parent[0] for keys in self._outward.values() for key in keys}
        related = parents | {move.schema for move in self._child_keys()}
        return read_catalog(connection, {SCHEMA, *staging, *staging.values(), *self._old_schemas().values(), *related})

    def _is_temporary(self, table: Name) -> bool:
        return table[1].startswith(self._names.prefix)

    def _is_private(self, table: Name) -> bool:
        """Return whether a table is staged or temporary. All names of staging schemas have the same prefix."""
        return self._is_temporary(table) or table[0].startswith(self._names.prefix)

    def _is_old(self, table: Name) -> bool:
        """Return whether the swap replaces this existing table."""
        replaced = displaced_tables.is_replaced(table, self._restore.scope, self._plan.coverage)
        return replaced and not self._is_temporary(table)

    def _location(self, table: Name, catalog: Catalog) -> Name:
        """Return the current schema and name of a staged table that has not replaced its live table yet."""
        for name in (self._names.incoming(table), self._names.staged(table)):
            if name in catalog.tables:
                return name
        raise StepError(f"The loaded copy of {'.'.join(table)} no longer exists. Run the restore again.")

    def _record_old_objects(self, connection: Connection, catalog: Catalog) -> None:
        """Save the current definitions of the objects to be replaced, because they may have changed during the load."""
        existing = ExistingObjects(catalog.schemas, frozenset(filter(self._is_old, catalog.tables | catalog.views)))
        moves = displaced_tables.plan_moves(
            connection,
            self._restore.scope,
            existing,
            self._restore.id,
            keep_children=self._keep_children,
            coverage=self._plan.coverage,
        )
        if self._keep_children or self._plan.coverage != COMPLETE:
            keys = swap_children.read_child_keys(connection, existing.tables)
            moves += [key.move(connection, swap_children.KEPT) for key in keys if not self._is_temporary(key.child)]
        kept_kinds = ("check", swap_children.LOST, displaced_tables.READ_ONLY)
        recorded = displaced_tables.read_displaced(self._state, self._restore).of(*kept_kinds)
        own = [move for move in moves if not (move.kind == "trigger" and move.name.startswith(self._names.prefix))]
        displaced_tables.save_moves(self._state, self._restore, [*own, *recorded])

    def _create_schemas(self, connection: Connection) -> None:
        existing = self._read(connection).schemas
        wanted = {schema.name: create_schema_statement(schema) for schema in self._plan.schemas}
        moves = displaced_tables.read_displaced(self._state, self._restore).of("schema")
        for name, created in (wanted | {move.name: move.back for move in moves}).items():
            if name not in existing:
                query(connection, displaced_tables.with_schema_name(created, "CREATE DATABASE IF NOT EXISTS", name))

    def _to_lock(self, catalog: Catalog) -> list[Name]:
        """Return the tables to lock: the tables in the swap and those linked to them by foreign keys.

        Locking them together ensures that all lock waits happen before the first change.
        """
        elsewhere = {*self._names.schemas.values(), *self._old_schemas().values()}
        own = {item for item in catalog.tables if self._is_old(item) or self._is_temporary(item)}
        own |= {item for item in catalog.tables if item[0] in elsewhere}
        parents = {key.parent for keys in self._outward.values() for key in keys}
        parents |= {item.parent for item in catalog.references if item.child in own}
        children = {item.child for item in catalog.references if item.parent in own or item.parent in self._new}
        children |= set(map(swap_children.child_of, self._child_keys())) & catalog.tables
        # Lock only the parent tables that are known to exist, because a foreign key can refer to a missing table.
        # MySQL implicitly locks any existing parent table that LOCK TABLES omits.
        return sorted(own | children | parents & catalog.tables | self._new & catalog.views)

    def _prepare(self, connection: Connection, catalog: Catalog, with_counter: Collection[Name]) -> None:
        for table in sorted(self._new):
            location = self._location(table, catalog)
            if table in catalog.tables and table not in with_counter:
                constraints.carry_over_counter(connection, table, location)
            # If a foreign key's parent table is being replaced too, add the key only after the swap.
            # If the foreign key were added earlier, RENAME TABLE would leave it pointing to the old parent table.
            keys = [key for key in self._outward[table] if not self._is_old(key.parent)]
            if location == self._names.staged(table):
                self._add_missing_keys(connection, location, keys, catalog)
        # If an old table's CHECK constraint has the same name as a new one, replace the old constraint with triggers.
        # Once an old table has triggers, it stays in the live schema during the swap, where more names can collide.
        # Repeat until no CHECK constraint has a colliding name.
        while checks := sorted(old for old, _ in self._collisions(catalog) if old.kind == CHECK):
            for check in checks:
                move = constraints.check_move(connection, check)
                state.add_moves(self._state, self._restore, [move])
                constraints.enforce_with_triggers(connection, check, self._names)
                query(connection, move.away)
            catalog = self._read(connection)
        for table, keys_in_use in _by_table(new for _, new in self._collisions(catalog)).items():
            temporary = {name: self._names.of("key", name) for name in keys_in_use}
            constraints.rename_foreign_keys(connection, self._location(table, catalog), temporary)
        entering = [table for table in sorted(self._with_triggers) if self._names.staged(table) in catalog.tables]
        _rename_tables(connection, [(self._names.staged(table), self._names.incoming(table)) for table in entering])
        for trigger in self._triggers:
            incoming = self._names.incoming(trigger.table)
            if Attached(incoming, TRIGGER, trigger.stand_in(self._names)) not in catalog.attached:
                swap_triggers.create_stand_in(connection, trigger, incoming, self._names)

    def _collisions(self, catalog: Catalog) -> list[tuple[Attached, Attached]]:
        """Return the pairs of old and new constraints whose names would collide in the live schema during the swap."""
        staying = catalog.tables_with_triggers()
        old = {each.identity: each for each in catalog.attached if self._is_old(each.table)}
        return [
            (other, new)
            for new in self._constraints
            if (other := old.get(new.identity))
            and (
                (new.table in self._with_triggers and not new.follows_table)
                or (other.table in staying and not other.follows_table)
            )
        ]

    def _add_missing_keys(self, connection: Connection, table: Name, keys: list[ForeignKey], catalog: Catalog) -> None:
        absent = [
            key
            for key in keys
            if not {Attached(table, FOREIGN_KEY, name) for name in (key.name, self._names.of("key", key.name))}
            & catalog.attached
        ]
        constraints.add_foreign_keys(connection, table, absent)

    def _rename(self, connection: Connection, catalog: Catalog) -> None:
        old_schemas = self._old_schemas()
        staying = catalog.tables_with_triggers() | catalog.views
        old = sorted({*filter(self._is_old, catalog.tables), *(self._new & catalog.views)})
        pairs = [
            (name, self._names.outgoing(name) if name in staying else (old_schemas[name[0]], name[1])) for name in old
        ]
        pairs += [(self._location(table, catalog), table) for table in sorted(self._new)]
        _rename_tables(connection, [*pairs, (self._pending, self._swapped)])
        log("tables-displaced", tables=len(old), schemas=old_schemas)

    def _move_old_tables(self, connection: Connection) -> None:
        aside = displaced_tables.read_displaced(self._state, self._restore)
        old_schemas = aside.schemas
        catalog = self._read(connection)
        final = {
            self._names.outgoing((move.schema, move.name)): (old_schemas[move.schema], move.name)
            for move in aside.of("table")
        }
        old = {*final, *final.values()}
        # Drop all foreign keys between old and live tables, so that old rows cannot block changes to live rows.
        # After RENAME TABLE, keys of live child tables also point to the old tables. Those keys are recreated later.
        for key in sorted(item for item in catalog.references if (item.child in old) != (item.parent in old)):
            query(connection, f"ALTER TABLE {qualified(key.child)} DROP FOREIGN KEY {quoted(key.name)}")
        for trigger in sorted(item for item in catalog.attached if item.kind == TRIGGER and item.table in final):
            query(connection, f"DROP TRIGGER {qualified((trigger.table[0], trigger.name))}")
        _rename_tables(connection, [pair for pair in final.items() if pair[0] in catalog.tables])

    def _finish_new_tables(self, connection: Connection) -> None:
        catalog = self._read(connection)
        swap_children.add_missing(connection, self._child_keys(), catalog)
        for trigger in swap_triggers.waiting_triggers(self._triggers, self._names, catalog.attached):
            # A trigger whose collation differs from its schema's needs ALTER DATABASE, which fails under LOCK TABLES.
            # Triggers with a different collation are therefore created after the swap has released its table locks.
            if has_collation(connection, trigger.table[0], trigger.database):
                swap_triggers.hand_over(connection, trigger, self._names, catalog.attached)
        for table, keys in _by_table(
            constraint for constraint in self._constraints if constraint.kind == FOREIGN_KEY
        ).items():
            real = {self._names.of("key", name): name for name in keys}
            if any(Attached(table, FOREIGN_KEY, name) in catalog.attached for name in real):
                constraints.rename_foreign_keys(connection, table, real)
            self._add_missing_keys(connection, table, self._outward[table], catalog)


def _by_table(attached: Iterable[Attached]) -> dict[Name, list[str]]:
    names = defaultdict(list)
    for item in sorted(attached):
        names[item.table].append(item.name)
    return names


def _rename_tables(connection: Connection, pairs: list[tuple[Name, Name]]) -> None:
    if pairs:
        query(connection, f"RENAME TABLE {', '.join(f'{qualified(old)} TO {qualified(new)}' for old, new in pairs)}")
