"""The result of the analysis: the edits to the archived events, and the objects that will differ from the source."""

from array import array
from bisect import bisect_left, bisect_right
from collections import Counter
from collections.abc import Mapping, Set
from dataclasses import dataclass, field
from datetime import datetime
from typing import NamedTuple

from steps.backups.binlogs.statements.accounts import Account
from steps.backups.binlogs.statements.definition import Definition
from steps.clients.mysql.binlog.events import Event
from steps.clients.mysql.gtid import Gtid, GtidSet
from steps.clients.mysql.tokens import Name
from steps.core.text import counted

MAX_LISTED = 10_000
"""Maximum number of transactions that a conflict lists. Further transactions are only counted."""


class Position(NamedTuple):
    """The location of an event in the binlog archive.

    The fields are the number of the archived binlog piece, the transaction's index within that piece, and the event's
    index within that transaction.
    """

    piece: int
    transaction: int
    event: int = 0


@dataclass(frozen=True)
class RowRule:
    """The transformation to apply to the row events of one table.

    Attributes:
        omit: Whether the events are omitted.
        sources: For each column of the restored copy, its position on the source, or None if the source lacks it.
            Empty if both tables have the same columns.
        added: The type code of each column that only the copy has, by its position.
        changes_only: Whether an update sets only the values that it changed.
        always_set: Positions of the source columns that an update sets even with `changes_only`.
        unchecked: Whether inserts and updates skip foreign key checks.
        cascades: Whether deletes cascade in the copy even if the source logged its cascades, because a child table
            may have rows that the source lacks.
    """

    omit: bool = False
    sources: tuple[int | None, ...] = ()
    added: Mapping[int, int] = field(default_factory=dict)
    changes_only: bool = False
    always_set: tuple[int, ...] = ()
    unchecked: bool = False
    cascades: bool = False


UNCHANGED, OMIT_ROWS = RowRule(), RowRule(omit=True)


class Rewrite(NamedTuple):
    """The statement to send in place of an archived one. If `sql` is empty, nothing is sent."""

    sql: str = ""
    check_foreign_keys: bool = True


OMIT = Rewrite()


@dataclass
class Cause:
    """The reason why a restored object first diverged from the source, and the resulting conflicting transactions."""

    reason: str
    gtids: list[Gtid] = field(default_factory=list)
    count: int = 0

    def add(self, gtid: Gtid) -> None:
        """Record a conflicting transaction. Consecutive calls with the same GTID count as one."""
        if self.gtids[-1:] != [gtid]:
            self.count += 1
            self.gtids[MAX_LISTED - 1 :] = []
            self.gtids.append(gtid)


class Conflict(NamedTuple):
    """An object, such as ``table shop.orders``, that will differ from the source in a way the user did not request."""

    subject: str
    cause: Cause

    def __str__(self) -> str:
        more = self.cause.count - 1
        others = f" (and {counted(more, 'more transaction')})" if more > 0 else ""
        return f"{self.subject}: {self.cause.reason}{others}"


class SettingUse(NamedTuple):
    """A statement whose effect on privileges depends on a server setting.

    It is a REVOKE on the schema `name`, or CREATE or DROP of the routine `name`. For CREATE, `account` is None.
    """

    verb: str
    committed: datetime
    name: Name
    account: Account | None = None
    privileges: Set[str] = frozenset()


@dataclass
class StoredValues:
    """The values that the source wrote to stored columns that depend on a TIMESTAMP. Tables are identified by number.

    Attributes:
        columns: The number of the table with a name, and the columns' positions in the copy, from a transaction on.
        digests: A checksum of each table's values.
        names: The name of each table after the replay.
    """

    columns: dict[Gtid, dict[Name, tuple[int, tuple[int, ...]]]] = field(default_factory=dict)
    digests: Counter[int] = field(default_factory=Counter)
    names: dict[int, Name] = field(default_factory=dict)


@dataclass
class Script:
    """The edits to apply during a replay.

    Attributes:
        rules: For each table, its row rules with the positions at which they take effect.
        edits: For each transaction, its edits by event index. An edit is a rewritten statement or the rows to omit.
        before: Statements to run once, before the first transaction.
        after: Idempotent statements to run after the last transaction.
        tables: The tables and views that the copy must have after the replay, each with its column names if
            its row events are mapped to different columns.
        definitions: The definition of each table after the replay, or None if it is unknown. Views are not listed.
        triggers: The lowercase trigger names of each table after the replay.
        lacking: Tables that must be added to the plan's `only` for a correct result.
        operator_accounts: The operator's and the Routers' accounts that the backup records.
        left_out: Transactions that are not sent, because all their changes are to tables outside the plan's `only`.
        emptied: For each piece, the ascending indexes of the transactions that are sent without any of their events.
            They are arrays, because an application that uses XA can have millions.
        replacements: Transactions whose events are replaced before they are edited. See `DumpedParts`.
    """

    rules: dict[Name, list[tuple[Position, RowRule]]] = field(default_factory=dict)
    edits: dict[Position, dict[int, Rewrite | set[int]]] = field(default_factory=dict)
    before: list[str] = field(default_factory=list)
    after: list[str] = field(default_factory=list)
    conflicts: list[Conflict] = field(default_factory=list)
    tables: dict[Name, list[str]] = field(default_factory=dict)
    definitions: dict[Name, Definition | None] = field(default_factory=dict)
    triggers: dict[Name, set[str]] = field(default_factory=dict)
    lacking: set[Name] = field(default_factory=set)
    operator_accounts: tuple[str, ...] = ()
    stored_values: StoredValues = field(default_factory=StoredValues)
    setting_uses: list[SettingUse] = field(default_factory=list)
    left_out: GtidSet = field(default_factory=GtidSet)
    emptied: dict[int, array[int]] = field(default_factory=dict)
    replacements: dict[Position, list[Event]] = field(default_factory=dict)

    @property
    def conflicting(self) -> GtidSet:
        """The GTIDs of all conflicting transactions, or an empty set if there are too many to list."""
        causes = [conflict.cause for conflict in self.conflicts]
        if any(cause.count > len(cause.gtids) for cause in causes):
            return GtidSet()
        return GtidSet.of(gtid for cause in causes for gtid in cause.gtids)

    def rule(self, table: Name, position: Position) -> RowRule:
        changes = self.rules.get(table, ())
        index = bisect_right(changes, position, key=lambda change: change[0])
        return changes[index - 1][1] if index else UNCHANGED

    def set_rule(self, table: Name, position: Position, rule: RowRule) -> None:
        """Set a table's rule, starting at `position`. Positions must be added in ascending order."""
        changes = self.rules.get(table)
        if rule != (changes[-1][1] if changes else UNCHANGED):
            self.rules.setdefault(table, []).append((position, rule))

    def set_emptied(self, start: Position) -> None:
        """Replace a transaction with an empty one. Positions must be added in ascending order."""
        self.emptied.setdefault(start.piece, array("Q")).append(start.transaction)

    def is_emptied(self, start: Position) -> bool:
        indexes = self.emptied.get(start.piece, ())
        at = bisect_left(indexes, start.transaction)
        return at < len(indexes) and indexes[at] == start.transaction

    def edit(self, position: Position, edit: Rewrite | set[int]) -> None:
        self.edits.setdefault(position._replace(event=0), {})[position.event] = edit

    def omitted_rows(self, position: Position) -> set[int]:
        """Return the indexes of the rows that are omitted from the row event at `position`."""
        edit = self.edits.get(position._replace(event=0), {}).get(position.event)
        return edit if isinstance(edit, set) else set()
