"""Orders row changes so that none violates a unique or foreign key, and groups changes with cyclic dependencies."""

import mmap
import sqlite3
import tempfile
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

from steps.undo.store import Store

_SPREAD_CONFLICTS = """
UPDATE changes SET conflict = (SELECT reason FROM conflicts WHERE change = id)
    WHERE conflict IS NULL AND id IN (SELECT change FROM conflicts);
CREATE INDEX needed ON edges (needs);
WITH RECURSIVE stuck(id) AS (
    SELECT id FROM changes WHERE conflict IS NOT NULL UNION SELECT change FROM edges JOIN stuck ON needs = stuck.id
)
UPDATE changes SET conflict = 'depends on a row that has a conflict' WHERE conflict IS NULL AND id IN stuck;
"""
_FINISHED = -1


def order(store: Store) -> None:
    """Compute the undo order, and propagate each conflict to the changes that depend on the conflicting change.

    The order is stored in the columns `level` and `cycle`. A change depends only on changes that have a lower level or
    belong to the same cycle.
    """
    store.db.executescript(_SPREAD_CONFLICTS)
    size = (store.value("SELECT MAX(id) FROM changes") or 0) + 1
    with ExitStack() as stack:
        components = _components(store.db, lambda: _disk_array(stack, store.folder, size))
        store.db.executemany("UPDATE changes SET level = ?, cycle = ? WHERE id = ?", components)
    store.db.execute("CREATE INDEX in_order ON changes (level, cycle, tbl) WHERE conflict IS NULL")


def _disk_array(stack: ExitStack, folder: Path, size: int) -> memoryview:
    """Return a zero-filled array that is backed by a file, so that the kernel can evict its pages from memory."""
    file = stack.enter_context(tempfile.TemporaryFile(dir=folder))  # noqa: SIM115
    file.truncate(4 * size)
    return stack.enter_context(memoryview(stack.enter_context(mmap.mmap(file.fileno(), 0))).cast("i"))


def _components(db: sqlite3.Connection, new_array: Callable[[], memoryview]) -> Iterator[tuple[int, int, int]]:
    """Yield (level, cycle, ID) for the changes in the dependency graph, using Tarjan's algorithm (iteratively)."""
    # Each array is indexed by the ID of a change. IDs start at 1, so 0 means none.
    index = new_array()  # Position in the order of visits.
    low = new_array()  # Lowest index that the change is known to reach, or _FINISHED once its component is complete.
    last_edge = new_array()  # The last dependency that was examined.
    caller = new_array()  # The change to return to, which replaces the call stack.
    below = new_array()  # The next change on the stack of unfinished changes, which starts at `top`.
    level = new_array()  # Length of the longest chain of components that must be undone first.
    next_edge = "SELECT MIN(needs) FROM edges WHERE change = ? AND needs > ?"
    visited = top = 0
    loops = "SELECT 1 FROM edges WHERE change = ?1 AND needs = ?1"
    for (node,) in db.execute("SELECT DISTINCT change FROM edges"):
        current = 0 if index[node] else node
        while current:
            if not index[current]:
                index[current] = low[current] = visited = visited + 1
                below[current], top = top, current
            (needed,) = db.execute(next_edge, (current, last_edge[current])).fetchone()
            if needed and not index[needed]:  # Visit the dependency first, then return to this edge.
                caller[needed], current = current, needed
            elif needed:
                last_edge[current] = needed
                if low[needed] == _FINISHED:
                    level[current] = max(level[current], level[needed] + 1)
                else:
                    low[current] = min(low[current], low[needed])
            else:
                if low[current] == index[current]:
                    is_cycle = top != current or (last_edge[current] and db.execute(loops, (current,)).fetchone())
                    highest = max(level[member] for member in _down_to(below, top, current))
                    for member in _down_to(below, top, current):
                        level[member], low[member] = highest, _FINISHED
                        if highest or is_cycle:
                            yield highest, current if is_cycle else 0, member
                    top = below[current]
                current = caller[current]


def _down_to(below: memoryview, top: int, bottom: int) -> Iterator[int]:
    yield top
    while top != bottom:
        yield (top := below[top])
