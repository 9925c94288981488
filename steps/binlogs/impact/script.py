"""The result of the analysis: how to edit the archived events, and which objects will still differ from the source."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from steps.binlogs.sql.tokens import Name
from steps.mysql.gtid import Gtid, GtidSet

MAX_LISTED = 10_000
"""Transactions that a conflict remembers. Further ones are only counted."""


class Position(NamedTuple):
    """The place of an event: its piece, its transaction in that piece, and its index in that transaction."""

    piece: int
    transaction: int
    event: int = 0


@dataclass(frozen=True)
class RowRule:
    """How the row events of one table are sent.

    Attributes:
        omit: Whether they are left out.
        sources: For each column of the copy, its position at the source, or None. Empty if both are the same.
        added: The type code of each column that only the copy has, by its position.
        changes_only: Whether an update sets only the values that it changed.
        always_set: Positions at the source that such an update sets in any case.
        unchecked: Whether inserts and updates skip the checks of foreign keys.
    """

    omit: bool = False
    sources: tuple[int | None, ...] = ()
    added: Mapping[int, int] = field(default_factory=dict)
    changes_only: bool = False
    always_set: tuple[int, ...] = ()
    unchecked: bool = False


UNCHANGED, OMIT_ROWS = RowRule(), RowRule(omit=True)


class Rewrite(NamedTuple):
    """The statement to send in place of an archived one; none if `sql` is empty."""

    sql: str = ""
    check_foreign_keys: bool = True


OMIT = Rewrite()


@dataclass
class Cause:
    """The first reason why an object differs from the source, and the transactions that met a conflict on it."""

    reason: str
    gtids: list[Gtid] = field(default_factory=list)
    count: int = 0

    def add(self, gtid: Gtid) -> None:
        """Count a transaction, once."""
        if self.gtids[-1:] != [gtid]:
            self.count += 1
            self.gtids[MAX_LISTED - 1 :] = []
            self.gtids.append(gtid)


class Conflict(NamedTuple):
    """An object, such as ``table shop.orders``, that will differ from the source although the user did not ask."""

    subject: str
    cause: Cause

    def __str__(self) -> str:
        more = self.cause.count - 1
        others = f" (and {more:,} more transaction{'s' * (more > 1)})" if more > 0 else ""
        return f"{self.subject}: {self.cause.reason}{others}"


@dataclass
class Script:
    """The edits of a replay.

    Attributes:
        rules: For each table, the rule of its row events from each position on.
        edits: For a transaction, its edited events by index: a statement's rewrite, or the rows to leave out.
        before: Statements to run once, before the first transaction.
        after: Statements to run after the last transaction. They can be repeated.
        conflicts: The objects that will differ from the source.
        tables: The tables and views that the copy must have in the end. Those whose rows are rearranged have the
            names of their columns.
    """

    rules: dict[Name, list[tuple[Position, RowRule]]] = field(default_factory=dict)
    edits: dict[Position, dict[int, Rewrite | set[int]]] = field(default_factory=dict)
    before: list[str] = field(default_factory=list)
    after: list[str] = field(default_factory=list)
    conflicts: list[Conflict] = field(default_factory=list)
    tables: dict[Name, list[str]] = field(default_factory=dict)

    @property
    def conflicting(self) -> GtidSet:
        """The transactions of all conflicts; empty if there are too many to list."""
        causes = [conflict.cause for conflict in self.conflicts]
        if any(cause.count > len(cause.gtids) for cause in causes):
            return GtidSet()
        return GtidSet.of(gtid for cause in causes for gtid in cause.gtids)

    def rule(self, table: Name, position: Position) -> RowRule:
        """Return the rule for a table map event."""
        changes = self.rules.get(table, ())
        index = bisect_right(changes, position, key=lambda change: change[0])
        return changes[index - 1][1] if index else UNCHANGED

    def set_rule(self, table: Name, position: Position, rule: RowRule) -> None:
        """Use a rule for a table from a position on. Positions must be given in order."""
        changes = self.rules.get(table)
        if rule != (changes[-1][1] if changes else UNCHANGED):
            self.rules.setdefault(table, []).append((position, rule))

    def edit(self, position: Position, edit: Rewrite | set[int]) -> None:
        """Edit one event."""
        self.edits.setdefault(position._replace(event=0), {})[position.event] = edit
