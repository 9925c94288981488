"""Interprets the rows of performance_schema.metadata_locks, which do not say who waits for whom."""

from collections import defaultdict
from collections.abc import Sequence
from functools import cache
from typing import NamedTuple

NAMED_LOCK = "a named lock"
"""The target of GET_LOCK. Its name is not shown, because it is a value from the application."""

_WRITES = {"SHARED_WRITE", "SHARED_WRITE_LOW_PRIO"}
_TABLE_LOCKS = {"SHARED_READ_ONLY", "SHARED_NO_WRITE", "SHARED_NO_READ_WRITE"}
_CONFLICTS = {
    "SHARED_NO_READ_WRITE": {"SHARED_READ", "SHARED_UPGRADABLE", *_WRITES, *_TABLE_LOCKS},
    "SHARED_NO_WRITE": {"SHARED_UPGRADABLE", "SHARED_NO_WRITE", *_WRITES},
    "SHARED_READ_ONLY": _WRITES,
    "SHARED_UPGRADABLE": {"SHARED_UPGRADABLE"},
    "SHARED": {"INTENTION_EXCLUSIVE"},
}
"""The modes that exclude each other, with each pair listed once. EXCLUSIVE excludes every mode."""


class MetadataLock(NamedTuple):
    """A lock that a thread holds or has requested. `event` identifies the statement that requested it."""

    thread: int
    event: int
    kind: str
    name: str
    mode: str
    is_granted: bool

    @property
    def target(self) -> str:
        """The locked object, for a message."""
        if self.kind in ("USER LEVEL LOCK", "LOCKING SERVICE"):
            return NAMED_LOCK
        return self.name or "all tables"

    @property
    def is_table_lock(self) -> bool:
        """Whether it is the kind of lock that LOCK TABLES and FLUSH TABLES take."""
        is_global_read_lock = self.kind == "GLOBAL" and self.mode == "SHARED"
        return is_global_read_lock or (self.kind == "TABLE" and self.mode in _TABLE_LOCKS)

    @property
    def announces_ddl(self) -> bool:
        """Whether it is the lock with which MySQL keeps DDL and LOCK INSTANCE FOR BACKUP apart."""
        return self.kind == "BACKUP LOCK" and self.mode == "INTENTION_EXCLUSIVE"

    @property
    def announces_write(self) -> bool:
        """Whether it is the lock with which MySQL keeps writes and the global read lock apart."""
        return self.kind == "GLOBAL" and self.mode == "INTENTION_EXCLUSIVE"


def blocking_threads(locks: Sequence[MetadataLock]) -> dict[int, set[int]]:
    """Return the threads that are in the way of each waiting thread."""
    by_object = defaultdict(list)
    for lock in locks:
        by_object[lock.kind, lock.name].append(lock)

    @cache  # Thousands of sessions can make the same request.
    def conflicting(kind: str, name: str, mode: str, *, is_granted: bool) -> set[int]:
        others = by_object[kind, name]
        return {each.thread for each in others if each.is_granted == is_granted and _conflict(mode, each.mode)}

    def blockers(request: MetadataLock) -> set[int]:
        holders = conflicting(request.kind, request.name, request.mode, is_granted=True) - {request.thread}
        # A request that no holder excludes is queued behind a stronger request, such as that of an ALTER TABLE.
        return holders or conflicting(request.kind, request.name, request.mode, is_granted=False) - {request.thread}

    return {lock.thread: blockers(lock) for lock in locks if not lock.is_granted}


def _conflict(first: str, second: str) -> bool:
    if "EXCLUSIVE" in (first, second):
        return True
    return second in _CONFLICTS.get(first, ()) or first in _CONFLICTS.get(second, ())
