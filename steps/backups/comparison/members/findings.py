"""The state of a comparison, which is also its checkpoint, and the wording of its result."""

import json
from collections.abc import Hashable, Mapping
from dataclasses import asdict, dataclass, field

from steps.backups.dump_format.key_ranges import Value
from steps.core.text import counted, join_names

EQUAL, DIFFERENT, INCOMPLETE = "equal", "different", "incomplete"
MAX_LINES, MAX_TABLE_LINES = 100, 10
"""Limits on the listed differences, in total and for each table. The state must fit in an annotation."""

Groups = tuple[tuple[str, ...], ...]


def group_members(values: Mapping[str, Hashable]) -> Groups:
    """Group the pods that have the same value. The largest group comes first."""
    groups = {tuple(sorted(pod for pod in values if values[pod] == value)) for value in values.values()}
    return tuple(sorted(groups, key=lambda group: (-len(group), group)))


def minority_of(groups: Groups) -> list[str]:
    """Return the pods outside the majority, or an empty list if no group has more than half of the pods."""
    others = sorted(pod for group in groups[1:] for pod in group)
    return others if len(groups[0]) > len(others) else []


@dataclass
class State:
    """The progress and the findings of one run.

    Attributes:
        table: Schema and name of the table at which the comparison continues.
        low: The key at which it continues. `key` describes the columns that these values belong to.
        suspect: A table with a difference, which counts only if a second set of views shows it too.
        table_lines: Number of differences found in the current table.
        different: Number of tables that differ.
        undecided: Whether some difference has no majority.
        skipped: The reason for each member or table that was not compared completely.
        differing: UUIDs of the servers that differ from the primary.
        disputed: Whether the primary lacks a majority for a difference, other than rows that the others merely lack.
    """

    workflow: str
    table: list[str] = field(default_factory=list)
    low: list[Value] = field(default_factory=list)
    key: str = ""
    suspect: list[str] = field(default_factory=list)
    tables: int = 0
    rows: int = 0
    table_lines: int = 0
    different: int = 0
    names: list[str] = field(default_factory=list)
    lines: list[str] = field(default_factory=list)
    minority: list[str] = field(default_factory=list)
    undecided: bool = False
    skipped: dict[str, str] = field(default_factory=dict)
    differing: list[str] = field(default_factory=list)
    disputed: bool = False

    @classmethod
    def resume(cls, text: str, workflow: str) -> State:
        """Return the state in `text` if it belongs to this run, and otherwise a new one."""
        try:
            state = cls(**json.loads(text))
        except ValueError, TypeError:
            return cls(workflow)
        return state if state.workflow == workflow else cls(workflow)

    def to_json(self) -> str:
        return json.dumps(asdict(self), ensure_ascii=False)

    @property
    def verdict(self) -> str:
        return DIFFERENT if self.different else INCOMPLETE if self.skipped else EQUAL

    def skip(self, name: str, reason: str) -> None:
        if len(self.skipped) < MAX_LINES:
            self.skipped.setdefault(name, reason[:300])

    def add(self, what: str, groups: Groups) -> str:
        """Record a difference in the current table. Return its line, or an empty string if it is not listed."""
        name, minority = ".".join(self.table), minority_of(groups)
        self.minority = sorted({*self.minority, *minority})
        self.undecided |= not minority
        self.table_lines += 1
        if self.table_lines == 1:
            self.different += 1
            self.names = [*self.names, name][:MAX_LINES]
        if self.table_lines > MAX_TABLE_LINES + 1 or len(self.lines) >= MAX_LINES:
            return ""
        sides = " / ".join(", ".join(group) for group in groups)
        blame = f"minority: {', '.join(minority)}" if minority else f"no majority: {sides}"
        is_listed = self.table_lines <= MAX_TABLE_LINES
        self.lines.append(
            f"{name}: {what[:500]} ({blame})" if is_listed else f"{name}: more differences are not listed"
        )
        return self.lines[-1]

    def summary(self, cluster: str, members: list[str], primary: str, namespace: str = "") -> str:
        """Return the verdict. The text has no keys, because notifications repeat it."""
        sentences = []
        if self.different:
            sentences.append(
                f"The members of {cluster} differ in {counted(self.different, 'table')}: {join_names(self.names, 5)}."
            )
            sentences.append(self._describe_minority(members, primary))
        if self.skipped:
            reasons = join_names([f"{name} ({reason})" for name, reason in self.skipped.items()], 5)
            sentences.append(f"Not compared completely: {reasons}.")
        compared = f"{counted(self.tables, 'table')} with {counted(self.rows, 'row')}"
        return " ".join(sentences) or f"{', '.join(members)} have the same data in {compared}."

    def _describe_minority(self, members: list[str], primary: str) -> str:
        agreeing = [pod for pod in members if pod not in self.minority and pod not in self.skipped]
        if self.undecided or not agreeing:
            return "No member is in the majority for all differences."
        names = ", ".join(f"{pod} (the primary)" if pod == primary else pod for pod in self.minority)
        doubt = " Clients saw the primary's data, so the majority may be wrong." if primary in self.minority else ""
        return f"In the minority: {names}.{doubt}"
