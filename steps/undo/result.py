"""The result of planning or running an undo. Only the samples contain row values, and only the report shows them."""

from dataclasses import dataclass, field
from datetime import datetime
from enum import StrEnum

from steps.clients.mysql.gtid import GtidSet
from steps.core.text import counted

SUMMARY_TABLES = 10
Values = dict[str, str | None]


class Verdict(StrEnum):
    PLANNED = "planned"
    UNDONE = "undone"
    NOTHING_TO_DO = "nothing-to-do"
    INCOMPLETE = "incomplete"
    REFUSED = "refused"


@dataclass
class Sample:
    """A row's values before the transactions to undo, after them, and now. None means that the row is absent."""

    key: str
    before: Values | None
    after: Values | None
    live: Values | None
    conflict: str = ""


@dataclass
class TableResult:
    """The numbers of rows to insert, update and delete in one table.

    `undone` is the number of rows that the current attempt has changed and committed. `update_conflicts` is the number
    of conflicts in rows that the transactions updated. `updated_later` counts the rows that `level=column` restores
    although another transaction has updated them.
    """

    name: str
    insert: int = 0
    update: int = 0
    delete: int = 0
    undone: int = 0
    conflicts: int = 0
    samples: list[Sample] = field(default_factory=list)
    conflict_samples: list[Sample] = field(default_factory=list)
    update_conflicts: int = 0
    updated_later: int = 0
    updated_later_samples: list[Sample] = field(default_factory=list)

    @property
    def planned(self) -> int:
        return self.insert + self.update + self.delete

    @property
    def actions(self) -> dict[str, int]:
        """The number of rows for each kind of change that the table needs."""
        counts = {"insert": self.insert, "update": self.update, "delete": self.delete}
        return {action: rows for action, rows in counts.items() if rows}


@dataclass
class Result:
    """The outcome of undo-transaction.

    Attributes:
        undone: Rows that this workflow has changed, in all its attempts.
        undone_earlier: Rows that other workflows have restored.
        undo_gtids: The transactions that this workflow and those other workflows committed for the undo.
        problem: The reason for a refusal or a stop.
        uncounted: Whether the workflow may have committed batches that `undone` and `undo_gtids` do not include.
        notes: Sentences about changes that are kept and about columns that were added since.
        avoidable: The number of conflicts that `level=column` would avoid, or None if they were not counted.
        deferred: Whether the preflight left the planning to the undo step.
        missing_cascades: The child tables whose cascaded changes are not undone, as the user has accepted.
        lifted_by: The option that would lift the refusal, with its value.
    """

    cluster: str
    gtids: GtidSet
    verdict: Verdict = Verdict.PLANNED
    committed: list[datetime] = field(default_factory=list)
    tables: list[TableResult] = field(default_factory=list)
    undone: int = 0
    undone_earlier: int = 0
    undo_gtids: GtidSet = field(default_factory=GtidSet)
    problem: str = ""
    uncounted: bool = False
    notes: list[str] = field(default_factory=list)
    avoidable: int | None = None
    deferred: bool = False
    missing_cascades: list[str] = field(default_factory=list)
    lifted_by: dict[str, object] = field(default_factory=dict)

    @property
    def overwrite_warning(self) -> str:
        rows = sum(table.updated_later for table in self.tables)
        text = (
            f"The report lists {counted(rows, 'row')} with a later update. If such an update wrote the mistake's value "
            "on purpose, the undo overwrites it."
        )
        return text if rows else ""

    @property
    def planned(self) -> int:
        return sum(table.planned for table in self.tables)

    @property
    def conflicts(self) -> int:
        return sum(table.conflicts for table in self.tables)

    @property
    def rows(self) -> int:
        """The number of rows that the undo has changed, or would change in a dry run."""
        return self.planned if self.verdict == Verdict.PLANNED else self.undone

    @property
    def scope(self) -> list[str]:
        """The transactions, and the kinds of change in each table, which an approval covers."""
        changes = [f"{action} rows in {table.name}" for table in self.tables for action in table.actions]
        omissions = [f"leave out the cascades into {name}" for name in self.missing_cascades]
        return [f"undo {self.gtids}", *changes, *omissions]

    @property
    def remarks(self) -> list[str]:
        """The notes, and the effect that `level=column` would have."""
        if self.avoidable is None:
            return list(filter(None, [*self.notes, self.overwrite_warning]))
        return [*self.notes, f"level=column would avoid {self.avoidable:,} of {counted(self.conflicts, 'conflict')}."]

    @property
    def sentence(self) -> str:
        if self.deferred:
            return "The rows have not been checked yet. The next step plans the undo and applies it."
        skipped = f"{counted(self.conflicts, 'row')} with a conflict"
        if self.verdict == Verdict.PLANNED:
            return (
                f"The undo would change {counted(self.rows, 'row')}{f' and skip {skipped}' if self.conflicts else ''}."
            )
        if self.verdict == Verdict.NOTHING_TO_DO:
            reason = "are already undone" if self.undo_gtids else "have no net row changes"
            return f"There is nothing to do, because the transactions {reason}."
        if self.verdict == Verdict.REFUSED:
            return self.problem
        if self.uncounted and not self.rows:
            return f"This run may have changed rows, but it stopped before it could count them: {self.problem}."
        changed = f"The undo changed {'at least ' if self.uncounted else ''}{counted(self.rows, 'row')}"
        if self.problem:
            return f"{changed} and then stopped: {self.problem}."
        return f"{changed}{f' and skipped {skipped}' if self.conflicts else ''}."

    def summary(self) -> list[str]:
        """Return summary lines: the overall outcome, then the row counts of each table. They contain no row values."""
        lines = [self.sentence]
        for table in self.tables[:SUMMARY_TABLES]:
            parts = [f"{action} {rows:,}" for action, rows in table.actions.items()]
            if self.verdict == Verdict.INCOMPLETE and table.undone != table.planned:
                parts.append(f"{table.undone:,} of them done")
            if table.conflicts:
                parts.append(counted(table.conflicts, "conflict"))
            lines.append(f"{table.name}: {', '.join(parts)}")
        if len(self.tables) > SUMMARY_TABLES:
            lines.append(f"The report lists {counted(len(self.tables) - SUMMARY_TABLES, 'more table')}.")
        if self.undone_earlier:
            lines.append(f"Earlier runs restored {counted(self.undone_earlier, 'row')}.")
        return [*lines, *self.remarks]
