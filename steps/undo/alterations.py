"""Recognizes DDL that leaves every stored value as it is, and tracks the columns that such DDL adds."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from steps.backups.binlogs.statements.statement import Statement
from steps.clients.mysql.connection import quoted
from steps.clients.mysql.tokens import Cursor, Name
from steps.undo.definitions import Column, Definition

_INDEX = ("INDEX", "KEY")


@dataclass
class Alteration:
    """The effects of a harmless statement. `columns` has the lowercase names of the columns that it adds."""

    columns: list[str] = field(default_factory=list)
    adds_unique_key: bool = False


def read_alteration(statement: Statement) -> Alteration | None:
    """Parse DDL that only adds columns, changes indexes or adds partitions. Return None for any other statement."""
    if statement.kind == "INDEX":
        return Alteration(adds_unique_key="UNIQUE" in statement.modifiers)
    if (statement.verb, statement.kind) != ("ALTER", "TABLE"):
        return None
    alteration = Alteration()
    for clause in statement.body.rest().split():
        verb = clause.take().word
        if verb == "REORGANIZE":  # This is always the last clause, and its list of partitions contains commas.
            break
        if verb == "ADD":
            clause.accept("COLUMN")
            items = clause.group().split() if clause.peek().word == "(" else [clause]
            if not all(_read_addition(item, alteration) for item in items):
                return None
        elif verb not in ("ALGORITHM", "LOCK") and not (verb in ("DROP", "RENAME", "ALTER") and clause.accept(*_INDEX)):
            return None
    return alteration


def _read_addition(item: Cursor, alteration: Alteration) -> bool:
    """Record an item of an ADD clause in `alteration`, and return whether it is harmless."""
    constraints = ("PRIMARY", "FOREIGN", "CHECK")
    if item.accept("CONSTRAINT") and item.peek().word not in ("UNIQUE", *constraints):
        item.take()
    if item.accept("UNIQUE"):
        alteration.adds_unique_key = True
    elif item.accept(*constraints):
        return False
    elif not item.accept(*_INDEX, "FULLTEXT", "SPATIAL", "PARTITION"):
        alteration.columns.append(item.take().value.lower())
    return True


class AddedColumns:
    """The columns that were added to tables after the first transaction to undo.

    A row image can be read only if it is known which of the live columns it lacks, but the DDL comes later in the
    binlog. A scan therefore relies on the columns that the previous scan found, and is repeated if it finds others.

    Attributes:
        found: The lowercase names of the columns that this scan has found so far, in the order of their statements.
        asked: The tables for which the scan has relied on the previous scan.
    """

    def __init__(self, expected: Mapping[Name, list[str]] | None = None) -> None:
        self._expected = expected or {}
        self.found: dict[Name, list[str]] = {}
        self.asked: set[Name] = set()

    def record(self, name: Name, alteration: Alteration) -> None:
        self.found.setdefault(name, []).extend(alteration.columns)

    def pending(self, name: Name) -> list[str]:
        """Return the columns that are added to a table after the current position of the scan."""
        self.asked.add(name)
        return self._expected.get(name, [])[len(self.found.get(name, [])) :]

    @property
    def as_expected(self) -> bool:
        return all(self.found.get(name, []) == self._expected.get(name, []) for name in self.asked)


def without_columns(definition: Definition, added: Sequence[Column]) -> Definition:
    """Return a table's definition without the added columns and their indexes."""
    columns = tuple(column for column in definition.columns if column not in added)
    indexes = tuple(index for index in definition.indexes if not any(map(index.uses, added)))
    return replace(definition, columns=columns, indexes=indexes)


def problem_with_added(definition: Definition, column: Column) -> str:
    """Return why rows cannot be restored without a value for an added column, or an empty string if they can."""
    in_keys = [name for key in definition.parents for name in key.child_columns]
    in_keys += [name for key in definition.children for name in key.parent_columns]
    subject = f"{definition.name} was altered since: its new column {quoted(column.name)}"
    if column.expression or "auto_increment" in column.extra:
        return f"{subject} has generated values"
    if column in definition.named(in_keys) or any(index.unique and index.uses(column) for index in definition.indexes):
        return f"{subject} is part of a unique or foreign key"
    return ""
