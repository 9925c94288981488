"""The schemas and tables of the source and of the restored copy at one point in the replay."""

from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import NamedTuple

from steps.backups.binlogs.impact.differences import RowDifferences
from steps.backups.binlogs.impact.script import Cause, Conflict, Position, Script
from steps.backups.binlogs.statements.definition import Definition, ForeignKey
from steps.backups.dump_format.server_schema import SYSTEM_SCHEMAS, Selection
from steps.clients.mysql.gtid import Gtid, GtidSet
from steps.clients.mysql.tokens import Name

OWN_SCHEMAS = frozenset(SYSTEM_SCHEMAS) - {"mysql"}
"""Cluster-specific schemas, whose changes are not replayed. The `mysql` schema is not one of them."""


class Step(NamedTuple):
    """The event that is being analyzed. `skipped` is true if the user skipped its transaction."""

    gtid: Gtid
    position: Position
    skipped: bool


@dataclass(eq=False)
class Table:
    """A table or view, tracked across renames.

    Attributes:
        origin: The table's name in the backup, or the position of the statement that created it.
        source: The definition on the source, or None if it is unknown.
        copy: The definition in the copy, or None if it is unknown.
        absence: The reason why the copy lacks the table, as a clause for messages.
        frozen: Whether the table receives no further changes, because an earlier change had to be omitted.
        rows: The row differences between the source and the copy.
        next_id: The lowest unused AUTO_INCREMENT value. It is tracked only for tables in `Hints.counted`.
        skipped_names: The columns, indexes and partitions that skipped statements refer to.
        added_key: The invisible primary key that only the copy has.
        ordered: Whether the rows are stored in the same order on both servers.
        rearranged: Whether row events were mapped to different columns, which relies on `copy` being correct.
        cause: The reason why the table differs from the source in ways that the user did not request.
        replaces: Whether the table took the name of a table that still exists in the copy.
        triggers: The lowercase names of its triggers in the copy.
        diverged: Whether its rows have ever differed from the source's, even if `rows` no longer shows that.
    """

    origin: object
    source: Definition | None = None
    copy: Definition | None = None
    is_view: bool = False
    absence: str = "it is not in the backup"
    frozen: bool = False
    rows: RowDifferences = field(default_factory=RowDifferences)
    next_id: int = 1
    skipped_names: set[str] = field(default_factory=set)
    added_key: str = ""
    ordered: bool = True
    rearranged: bool = False
    cause: Cause | None = None
    replaces: bool = False
    triggers: set[str] = field(default_factory=set)
    diverged: bool = False

    @property
    def has_differed(self) -> bool:
        """Whether a skipped transaction has affected its rows or its definition."""
        return bool(self.diverged or self.rows or self.skipped_names)

    def conflict(self, gtid: Gtid, reason: str) -> None:
        """Record that a transaction cannot be applied as it ran on the source.

        The conflict's message consists of the GTID followed by `reason`.
        """
        self.cause = self.cause or Cause(f"{gtid} {reason}")
        self.cause.add(gtid)

    def freeze(self, gtid: Gtid, reason: str) -> None:
        """Record a conflict and stop applying changes to the table."""
        self.conflict(gtid, f"{reason}; this and all later changes are left out")
        self.frozen = True


@dataclass
class Hints:
    """Facts about later transactions, which one analysis pass collects for the next pass.

    Attributes:
        needed: The `origin` of each excluded table that an included table is later derived from.
        counted: The `origin` of each table whose AUTO_INCREMENT counter is later reset by a skipped statement.
        rolled_back: Prepared parts of XA transactions that are later rolled back.
        uncommitted: Prepared parts of XA transactions whose XA COMMIT is skipped.
    """

    needed: set[object] = field(default_factory=set)
    counted: set[object] = field(default_factory=set)
    rolled_back: GtidSet = field(default_factory=GtidSet)
    uncommitted: GtidSet = field(default_factory=GtidSet)

    def __len__(self) -> int:
        return len(self.needed) + len(self.counted) + len(self.rolled_back) + len(self.uncommitted)


class Catalog:
    """The tables of the source and the restored copy, by name. Both share one `Table` if the table exists on both.

    Attributes:
        source: The known tables and views on the source.
        copy: The tables and views in the copy.
        schemas: The default character set of each schema in the copy, or an empty string if it is unknown.
        source_charsets: The source's default character set of each schema that a skipped statement created or altered.
        gone: Names of the excluded tables that the source has dropped or renamed.
        only: See `RecoveryPlan.only`.
        is_partial: Whether the recovery leaves out any of the application's tables.
        version: Incremented whenever a statement may have changed a table's name or definition.
        findings: Incremented whenever a row event causes a conflict although its table's rows are not inspected.
    """

    def __init__(
        self, exclude: tuple[str, ...], hints: Hints, script: Script, only: frozenset[Name] = frozenset()
    ) -> None:
        self.hints, self.script = hints, script
        self.only = only
        self.is_partial = bool(exclude or only)
        self.source: dict[Name, Table] = {}
        self.copy: dict[Name, Table] = {}
        self.schemas = {"mysql": ""}
        self.source_charsets: dict[str, str] = {}
        self.gone: set[Name] = set()
        self.version = 0
        self.findings = 0
        self._expected: list[tuple[Name, Table]] = []
        """Tables that a skipped statement dropped or renamed. They are expected to remain in the restored copy."""
        self._previous: dict[Name, Table] = {}
        """The table that last gave up each name on the source."""
        self._selection = Selection(exclude=exclude)
        self._children: tuple[int, dict[Name, list[tuple[Table, ForeignKey]]]] = (-1, {})

    def wants(self, name: Name) -> bool:
        """Return whether a table or schema is included in the recovery."""
        if self.only and name.table and name not in self.only:
            return False
        if name.schema == "mysql" or name.schema in OWN_SCHEMAS:
            return name.schema == "mysql"
        return self._selection.table(*name) if name.table else self._selection.schema(name.schema)

    def find(self, name: Name) -> Table | None:
        """Look up a table on the source. An excluded table is added to the catalog when it is first looked up.

        Returns None if the table is neither known nor excluded, such as a table in the `mysql` schema. Events for such
        a table are sent unchanged, and the applier stops if the table does not exist.
        """
        if name not in self.source and not self.wants(name):
            self.source[name] = Table(name, absence="the backup excludes it")
        return self.source.get(name)

    def remove(self, step: Step, name: Name) -> Table | None:
        """Remove a table from the catalog of the source server, and return it."""
        if not self.wants(name):
            self.gone.add(name)
        table = self.source.pop(name, None)
        if table and step.skipped:
            self._expected.append((name, table))
        if table:
            self._previous[name] = table
        return table

    def check_successor(self, step: Step, name: Name, table: Table) -> None:
        """Record a conflict if `table` takes the name of a table that a skipped transaction changed.

        An online schema change or a reload fills the new table from the old one, so the skip has no effect on it. The
        binary log does not show where rows were read from, and an empty table can be the copy of an emptied one.
        """
        old = self._previous.get(name)
        if old and old is not table and not table.is_view and old.has_differed:
            if not table.has_differed:
                # The new table's working name may be used again for the copy of an unrelated table.
                self._previous = {each: other for each, other in self._previous.items() if other is not table}
            table.diverged = True
            table.conflict(
                step.gtid,
                f"replaces {name}, which a skipped transaction changed, with another table, as an online schema change "
                "does; rows that were copied to it still have the skipped change",
            )

    def follows(self, name: Name) -> bool:
        """Return whether a source table has the same name in the restored copy and still receives changes there."""
        table = self.find(name)
        return table is None or (self.copy.get(name) is table and not table.frozen)

    def why_not_followed(self, name: Name) -> str:
        """Return a message that explains why changes to a source table are not applied to the restored copy."""
        table = self.source[name]
        if self.copy.get(name) is table:
            return "an earlier change to it was left out"
        other = next((other for other, found in self.copy.items() if found is table), None)
        return f"the copy has it as {other}" if other else table.absence

    def lost_parents(self, child: Table) -> list[Name]:
        """Return the foreign key parents of `child` that are out of sync between the source and the restored copy.

        A parent is not returned if it is missing only because it was excluded.
        """
        parents = [key.parent for key in child.copy.foreign.values()] if child.copy else []
        return [
            parent
            for parent in parents
            if not self.follows(parent) and (self.wants(parent) or self.source[parent].rows)
        ]

    def provide_schema(self, schema: str) -> bool:
        """Return whether a schema exists in the restored copy. An excluded schema is created on demand."""
        if schema not in self.schemas and schema not in OWN_SCHEMAS and not self.wants(Name(schema)):
            self.schemas[schema] = ""
            self.script.before.append(f"CREATE SCHEMA IF NOT EXISTS {Name(schema).sql}")
        return schema in self.schemas

    def children(self, parent: Name) -> list[tuple[Table, ForeignKey]]:
        """Return the tables in the restored copy that have a foreign key to `parent`, each with that key."""
        return self._foreign_keys().get(parent, [])

    def with_descendants(self, table: Table) -> list[Table]:
        """Return a table and the tables that its changes can cascade to."""
        found = [table]
        for parent in found:
            for name in [name for name, candidate in self.copy.items() if candidate is parent]:
                for child, foreign in self.children(name):
                    if (foreign.on_delete or foreign.on_update) and child not in found:
                        found.append(child)
        return found

    def below_excluded(self) -> Iterator[tuple[Table, Name]]:
        """Yield (child table, parent name) for each foreign key whose parent table is excluded from the recovery.

        Only foreign keys with an ON DELETE action are included.
        """
        for parent, children in self._foreign_keys().items():
            if parent not in self.copy and not self.wants(parent):
                yield from ((child, parent) for child, foreign in children if foreign.on_delete)

    def _foreign_keys(self) -> dict[Name, list[tuple[Table, ForeignKey]]]:
        if self._children[0] != self.version:
            self._children = self.version, {}
            for table in self.copy.values():
                for foreign in table.copy.foreign.values() if table.copy else ():
                    self._children[1].setdefault(foreign.parent, []).append((table, foreign))
        return self._children[1]

    def conflicts(self) -> Iterator[Conflict]:
        """Yield the conflicts of all included tables.

        If a table has different names on the source and in the restored copy, it is reported under both names.
        """
        for name, table in [*self.source.items(), *self.copy.items(), *self._expected]:
            if table.cause and self.wants(name):
                yield Conflict(f"{'view' if table.is_view else 'table'} {name}", table.cause)

    def expected(self) -> dict[Name, list[str]]:
        """Return the tables and columns that the restored copy must have after the replay, for `Script.tables`."""
        return {
            name: [column.name for column in table.copy.columns] if table.rearranged and table.copy else []
            for name, table in self.copy.items()
            if self.wants(name)
        }

    def cleanup(self) -> Iterator[str]:
        """Yield DROP statements for the excluded tables and schemas, which were created only for the replay."""
        for name, table in self.copy.items():
            if not self.wants(name):
                yield f"DROP {'VIEW' if table.is_view else 'TABLE'} IF EXISTS {name.sql}"
        yield from (
            f"DROP SCHEMA IF EXISTS {Name(schema).sql}" for schema in self.schemas if not self.wants(Name(schema))
        )
