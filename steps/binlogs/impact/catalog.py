"""The schemas and tables of the source and of the copy, at one point of the replay."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import NamedTuple

from steps.binlogs.impact.differences import RowDifferences
from steps.binlogs.impact.script import Cause, Conflict, Position, Script
from steps.binlogs.sql.definition import Definition, ForeignKey
from steps.binlogs.sql.tokens import Name
from steps.dumps.server_schema import SYSTEM_SCHEMAS, Selection
from steps.mysql.gtid import Gtid

OWN_SCHEMAS = frozenset(SYSTEM_SCHEMAS) - {"mysql"}
"""Each cluster has its own, so their changes are left out. Changes in mysql are replayed, whatever is excluded."""


class Step(NamedTuple):
    """The event that is being analyzed; `skipped` is true if the user left its transaction out."""

    gtid: Gtid
    position: Position
    skipped: bool


@dataclass(eq=False)
class Table:
    """One table or view, through all its names.

    Attributes:
        origin: Where it comes from: its name in the backup, or the position of the statement that created it.
        source: Its definition at the source; None if that is unknown.
        copy: The same in the copy.
        is_view: Whether it is a view.
        absence: Why the copy lacks it, as the end of a sentence.
        frozen: Whether a change was left out as a whole, so that no later one can be applied.
        rows: The differences in its rows.
        next_id: The lowest AUTO_INCREMENT value that it has not used. It is counted only if `Hints` say so.
        skipped_names: The columns, indexes and partitions that skipped statements have named.
        added_key: The invisible primary key that only the copy has.
        ordered: Whether its rows are stored in the same order on both servers.
        rearranged: Whether row events were fitted to other columns, so that the result depends on `copy`.
        cause: Why it differs from the source, beyond what the user asked for.
        replaces: Whether it took the name of a table that the copy has kept.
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

    def conflict(self, gtid: Gtid, reason: str) -> None:
        """Note that a transaction cannot be applied as the source ran it; `reason` continues after its GTID."""
        self.cause = self.cause or Cause(f"{gtid} {reason}")
        self.cause.add(gtid)

    def freeze(self, gtid: Gtid, reason: str) -> None:
        """Note a conflict after which no change is applied to the table."""
        self.conflict(gtid, f"{reason}; this and all later changes are left out")
        self.frozen = True


@dataclass
class Hints:
    """Facts about later transactions, which one pass over the archive finds and the next one uses.

    Attributes:
        needed: Origins of excluded tables that a wanted table is later made from.
        counted: Origins of tables whose AUTO_INCREMENT values a skipped statement later resets.
    """

    needed: set[object] = field(default_factory=set)
    counted: set[object] = field(default_factory=set)

    def __len__(self) -> int:
        return len(self.needed) + len(self.counted)


class Catalog:
    """The tables of both servers by name. A table is the same on both if both names lead to the same object.

    Attributes:
        source: The source's tables and views, as far as they are known.
        copy: Those of the copy.
        schemas: The default character set of each schema of the copy; empty if it is unknown.
        source_charsets: The same at the source, for the schemas that a skipped statement has created or altered.
        gone: Excluded names that the source has dropped or renamed.
        version: Changes whenever a statement may have changed a name or a definition.
    """

    def __init__(self, exclude: tuple[str, ...], hints: Hints, script: Script) -> None:
        self.hints, self.script = hints, script
        self.source: dict[Name, Table] = {}
        self.copy: dict[Name, Table] = {}
        self.schemas = {"mysql": ""}
        self.source_charsets: dict[str, str] = {}
        self.gone: set[Name] = set()
        self.version = 0
        self._expected: list[tuple[Name, Table]] = []
        """Names that only a skipped statement has removed, so that the user expects them in the copy."""
        self._selection = Selection(exclude=exclude)
        self._children: tuple[int, dict[Name, list[tuple[Table, ForeignKey]]]] = (-1, {})

    def wants(self, name: Name) -> bool:
        """Tell whether the user wants a table, or a schema, in the copy."""
        if name.schema == "mysql" or name.schema in OWN_SCHEMAS:
            return name.schema == "mysql"
        return self._selection.table(*name) if name.table else self._selection.schema(name.schema)

    def find(self, name: Name) -> Table | None:
        """Return a table that the source must have.

        An excluded one is added when it is first named. None stands for a table that is unknown although it is not
        excluded, such as those in mysql: its events are sent unchanged, and the applier stops if it does not exist.
        """
        if name not in self.source and not self.wants(name):
            self.source[name] = Table(name, absence="the backup excludes it")
        return self.source.get(name)

    def remove(self, step: Step, name: Name) -> Table | None:
        """Remove a name from the source, and return its table."""
        if not self.wants(name):
            self.gone.add(name)
        table = self.source.pop(name, None)
        if table and step.skipped:
            self._expected.append((name, table))
        return table

    def follows(self, name: Name) -> bool:
        """Tell whether the source's table of a name is in the copy under that name, and still takes changes."""
        table = self.find(name)
        return table is None or (self.copy.get(name) is table and not table.frozen)

    def why_not_followed(self, name: Name) -> str:
        """Return the end of a sentence that says why `follows` is false."""
        table = self.source[name]
        if self.copy.get(name) is table:
            return "an earlier change of it was left out"
        other = next((other for other, found in self.copy.items() if found is table), None)
        return f"the copy has it as {other}" if other else table.absence

    def lost_parents(self, child: Table) -> list[Name]:
        """Return the parent tables that no longer follow the source for another reason than being excluded."""
        parents = [key.parent for key in child.copy.foreign.values()] if child.copy else []
        return [one for one in parents if not self.follows(one) and (self.wants(one) or self.source[one].rows)]

    def provide_schema(self, schema: str) -> bool:
        """Tell whether the copy has a schema. An excluded one is created for the duration of the replay."""
        if schema not in self.schemas and schema not in OWN_SCHEMAS and not self.wants(Name(schema)):
            self.schemas[schema] = ""
            self.script.before.append(f"CREATE SCHEMA IF NOT EXISTS {Name(schema).sql}")
        return schema in self.schemas

    def children(self, parent: Name) -> list[tuple[Table, ForeignKey]]:
        """Return the copy's tables that have a foreign key to a table, each with that key."""
        return self._foreign_keys().get(parent, [])

    def below_excluded(self) -> Iterator[tuple[Table, Name]]:
        """Yield each table that a delete in an excluded table cascades to, with that table's name."""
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
        """Yield a conflict for each name, on either server, of a wanted table that has one."""
        for name, table in [*self.source.items(), *self.copy.items(), *self._expected]:
            if table.cause and self.wants(name):
                yield Conflict(f"{'view' if table.is_view else 'table'} {name}", table.cause)

    def expected(self) -> dict[Name, list[str]]:
        """Return the value of `Script.tables`."""
        return {
            name: [column.name for column in table.copy.columns] if table.rearranged and table.copy else []
            for name, table in self.copy.items()
            if self.wants(name)
        }

    def cleanup(self) -> Iterator[str]:
        """Yield the statements that drop the excluded tables and schemas which the replay has used."""
        for name, table in self.copy.items():
            if not self.wants(name):
                yield f"DROP {'VIEW' if table.is_view else 'TABLE'} IF EXISTS {name.sql}"
        yield from (f"DROP SCHEMA IF EXISTS {Name(one).sql}" for one in self.schemas if not self.wants(Name(one)))
