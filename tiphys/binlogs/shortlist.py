"""Selects the transactions to show, so that a mistake is not buried under ordinary traffic.

Transactions are grouped by kind of change and by table, and are picked from the groups in round-robin order, largest
first. A single DROP, the largest DELETE and a table's only UPDATE are therefore all shown. Transactions that are not
picked are only counted.

Within a group, unusual transactions alternate with the largest ones. A transaction is unusual if few others have the
same shape: the same row count, tables, updated columns and statement, ignoring literals.
"""

import heapq
import math
import re
from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from datetime import datetime
from itertools import chain, zip_longest
from typing import NamedTuple

from steps.clients.mysql.tokens import Name
from steps.cluster.state.join_guard import VIEW
from tiphys.binlogs.filters import ChangeFilter
from tiphys.binlogs.summary import Change, Summary

_MOST_HARMFUL_FIRST = ("drop", "truncate", "delete", "update", "alter", "rename")
_UNUSUAL_ONE_IN = 20
_MAX_SHAPES = 1000
"""Maximum number of transaction shapes that are tracked for each table and kind of change.

A shape is a combination of row count, tables, columns and statement. In a workload with more shapes than this, a rare
shape is not a sign of a mistake.
"""
_EXACT_ROWS = 16
_LITERALS = re.compile(r"""(?:(?:'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*"|/\*.*?\*/|-?\b\d[\w.]*|NULL\b)[\s,()]*)+""")


class Omitted(NamedTuple):
    """Summary of the omitted transactions for one table and kind of change. `max_rows` is None if it is unknown."""

    change: Change
    transactions: int
    max_rows: int | None


class _Entry(NamedTuple):
    rows: float
    closeness: float
    position: int
    summary: Summary
    changes: Collection[Change]


class Shortlist:
    """Collects the `limit` highest-ranked transactions per table and kind of change, which bounds memory use.

    Args:
        moment: Among transactions of equal size, those closest to this time are preferred.
        tables: Patterns of the tables to include. If empty, all tables are included.
        kinds: The kinds of change to include. If empty, all kinds are included.
        only_unusual: Whether to show only unusual transactions. A transaction also counts as unusual if at most two
            transactions make that kind of change to the table.

    Attributes:
        matched: Number of transactions that changed an included table.
        names: Every table seen so far, and whether it is included.
    """

    def __init__(
        self,
        limit: int,
        moment: datetime,
        tables: Sequence[str],
        kinds: frozenset[str],
        only_unusual: bool,
    ) -> None:
        self._limit, self._moment, self.only_unusual = limit, moment, only_unusual
        self._filter, self._hides_heartbeats = ChangeFilter(tables, kinds), not tables
        self._shapes: dict[Change, Counter[int]] = defaultdict(Counter)
        self._examples: dict[tuple[Change, int], list[_Entry]] = defaultdict(list)
        self._best: dict[Change, list[_Entry]] = defaultdict(list)
        self._counts: Counter[Change] = Counter()
        self.matched = 0
        self.names: dict[Name, bool] = {}

    def add(self, summary: Summary, only: Collection[Change] | None = None) -> bool:
        """Consider a transaction for the list, and return whether it matches.

        If `only` is given, count only those changes of the transaction.
        """
        changes = self._wanted_changes(summary)
        if only is not None:
            changes = {change: rows for change, rows in changes.items() if change in only}
        self.matched += bool(changes)
        closeness = -abs((summary.committed - self._moment).total_seconds())
        for change, rows in changes.items():
            self._counts[change] += 1
            entry = _Entry(math.inf if rows is None else rows, closeness, self.matched, summary, changes)
            self._keep(self._best[change], entry)
            shapes, shape = self._shapes[change], _shape(summary, change)
            if shape in shapes or len(shapes) < _MAX_SHAPES:
                shapes[shape] += 1
                self._keep(self._examples[change, shape], entry)
        return bool(changes)

    def rarity(self, summary: Summary, change: Change) -> tuple[int, int] | None:
        """Return (similar, total) transaction counts if a transaction is unusual, and None otherwise.

        Both counts cover only the transactions that make the same kind of change to the same table.
        """
        alike, total = self._shapes[change][_shape(summary, change)], self._counts[change]
        return (alike, total) if 0 < alike * _UNUSUAL_ONE_IN <= total else None

    def result(self) -> tuple[list[Summary], list[Omitted]]:
        """Return the transactions to show, in commit order, and a summary of the omitted ones."""
        by_kind: dict[str, list[Change]] = {kind: [] for kind in _MOST_HARMFUL_FIRST}
        ranked = {change: sorted(best, reverse=True) for change, best in self._best.items()}
        for change in sorted(ranked, key=lambda change: ranked[change][0], reverse=True):
            by_kind.setdefault(change.kind, []).append(change)
        shown: dict[int, _Entry] = {}
        candidates = {change: self._candidates(change, largest) for change, largest in ranked.items()}
        for entry in _interleave(_interleave(candidates[change] for change in changes) for changes in by_kind.values()):
            if len(shown) == self._limit:
                break
            shown[entry.position] = entry
        hidden = self._counts - Counter(change for entry in shown.values() for change in entry.changes)
        omitted = []
        for change in _interleave(by_kind.values()):
            if hidden[change]:
                largest = next(entry for entry in ranked[change] if entry.position not in shown)
                omitted.append(Omitted(change, hidden[change], largest.summary.changes.get(change)))
        # The archive and the cluster's own binlogs are searched one after the other, so the positions are not enough.
        in_order = sorted(shown.values(), key=lambda entry: (entry.summary.committed, entry.position))
        return [entry.summary for entry in in_order], omitted

    def _candidates(self, change: Change, largest: list[_Entry]) -> Iterable[_Entry]:
        schema, table = change.name
        is_heartbeat = schema == "mysql_innodb_cluster_metadata" and "router" in table and change.kind == "update"
        if (is_heartbeat or change.name == VIEW) and self._hides_heartbeats:
            return []
        shapes, total = self._shapes[change], self._counts[change]
        rare = [shape for shape in sorted(shapes, key=shapes.__getitem__) if shapes[shape] * _UNUSUAL_ONE_IN <= total]
        unusual = _interleave(sorted(self._examples[change, shape], reverse=True) for shape in rare)
        if self.only_unusual:
            return largest if total <= 2 else unusual
        return _interleave([largest, unusual])

    def _keep(self, best: list[_Entry], entry: _Entry) -> None:
        # Keep `limit + 1` transactions, so that the size of the largest omitted transaction can be reported.
        (heapq.heappushpop if len(best) > self._limit else heapq.heappush)(best, entry)

    def _wanted_changes(self, summary: Summary) -> dict[Change, int | None]:
        changes = summary.changes or {Change("empty"): None}
        for change in changes:
            if change.name not in self.names:
                self.names[change.name] = self._filter.has_table(change)
        return {change: rows for change, rows in changes.items() if change in self._filter}


def _shape(summary: Summary, change: Change) -> int:
    rows = summary.changes.get(change) or 0
    size = rows if rows <= _EXACT_ROWS else _EXACT_ROWS + rows.bit_length()
    first_statement = _LITERALS.sub("?", summary.statement[:1000]).partition(";")[0][:200]
    return hash((size, frozenset(summary.changes), summary.updated.get(change), first_statement))


def _interleave[T](groups: Iterable[Iterable[T]]) -> Iterator[T]:
    return (item for item in chain.from_iterable(zip_longest(*groups)) if item is not None)
