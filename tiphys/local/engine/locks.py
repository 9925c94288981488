"""Mutexes and semaphores shared between workflows, with their holders and wait queues.

A waiter acquires all of its locks at once or none of them. As in Argo, it is in the queue of each of them, ordered by
priority and then by creation time, and only the head of a queue is served. A waiter that needs a busy lock therefore
also blocks the queues of its other locks.
"""

from collections.abc import Callable
from dataclasses import dataclass, field

from tiphys.local.engine.model import SpecError

Limit = Callable[[str], int]
"""Function that returns a lock's maximum number of holders, or raises SpecError if the limit is unknown."""


@dataclass
class Waiter:
    """A pending request for locks. `age` is the sort key, and the waiter with the lowest value is served first."""

    holder: str
    keys: tuple[str, ...]
    age: tuple[int, str, str, int]


@dataclass
class Locks:
    """The engine's lock table. It is rebuilt from the workflow statuses when the engine starts.

    Attributes:
        holders: Current holders by lock key.
        waiters: Pending requests by holder.
        granted: Called with the holder's name when a waiter acquires its locks.
    """

    limit: Limit
    granted: Callable[[str], None] = lambda holder: None
    holders: dict[str, set[str]] = field(default_factory=dict)
    waiters: dict[str, Waiter] = field(default_factory=dict)
    _count: int = 0

    def hold(self, holder: str, key: str) -> None:
        """Record that `holder` holds the lock `key`, even if the lock already has its maximum number of holders."""
        self.holders.setdefault(key, set()).add(holder)

    def wait(self, holder: str, keys: tuple[str, ...], priority: int = 0, created: str = "") -> None:
        """Add `holder` to the wait queue if it is not already waiting. This does not grant any locks."""
        if holder not in self.waiters:
            self._count += 1
            # Timestamps have one-second resolution, so break ties by workflow name for a stable order across restarts.
            # Lock requests from the same workflow are served in order of arrival.
            workflow = "/".join(holder.split("/")[:2])
            self.waiters[holder] = Waiter(holder, keys, (-priority, created, workflow, self._count))

    def acquire(self, holder: str, keys: list[str], priority: int = 0, created: str = "") -> str:
        """Acquire all of `keys`, or join the wait queue.

        Returns:
            An empty string if `holder` now holds all the locks. Otherwise, the first key that it must wait for.

        Raises:
            SpecError: The limit of a lock is unknown.
        """
        requested = tuple(dict.fromkeys(keys))
        if all(holder in self.holders.get(key, ()) for key in requested):
            return ""
        for key in requested:
            self.limit(key)  # Raise SpecError before queueing the request if the lock's limit is unknown.
        self.wait(holder, requested, priority, created)
        self.serve(unnotified=holder)
        if holder not in self.waiters:
            return ""
        age = self.waiters[holder].age
        behind = {key for waiter in self.waiters.values() if waiter.age < age for key in waiter.keys}
        return next((key for key in requested if key in behind or not self._free(key, holder)), requested[0])

    def release(self, holder: str) -> None:
        """Release all locks of `holder` and remove it from the wait queue."""
        waiter = self.waiters.pop(holder, None)
        released = [key for key, holders in self.holders.items() if holder in holders]
        for key in released:
            self.holders[key].discard(holder)
            if not self.holders[key]:
                del self.holders[key]
        if released or waiter:
            self.serve()

    def serve(self, keys: tuple[str, ...] | None = None, unnotified: str = "") -> None:
        """Grant free locks to the waiters at the heads of the queues.

        If `keys` is given, only the waiters for those locks are considered.
        """
        blocked: set[str] = set()
        for waiter in sorted(self.waiters.values(), key=lambda waiter: waiter.age):
            is_considered = keys is None or not set(keys).isdisjoint(waiter.keys)
            if is_considered and all(key not in blocked and self._free(key, waiter.holder) for key in waiter.keys):
                for key in waiter.keys:
                    self.hold(waiter.holder, key)
                del self.waiters[waiter.holder]
                if waiter.holder != unnotified:
                    self.granted(waiter.holder)
            else:
                blocked.update(waiter.keys)

    def _free(self, key: str, holder: str) -> bool:
        holders = self.holders.get(key, set())
        return holder in holders or len(holders) < self._limit_now(key)

    def _limit_now(self, key: str) -> int:
        """Return a lock's limit (its maximum number of holders), or 0 if the limit is unknown.

        With a limit of 0, requests for the lock stay queued until its real limit can be read again.
        """
        try:
            return self.limit(key)
        except SpecError:
            return 0

    def holders_and_waiters(self) -> set[str]:
        """Return the names of all workflows and nodes that hold a lock or are waiting for one."""
        return {holder for holders in self.holders.values() for holder in holders} | set(self.waiters)

    def keys_of(self, holder: str) -> list[str]:
        return sorted(key for key, holders in self.holders.items() if holder in holders)

    def describe(self, key: str) -> str:
        """Return Argo's status message for a workflow or node that is waiting for `key`."""
        limit = self._limit_now(key)
        return f"Waiting for {key} lock. Lock status: {limit - len(self.holders.get(key, ()))}/{limit}"


def lock_keys(synchronization: dict[str, list[dict[str, object]]], namespace: str) -> list[str]:
    """Return the keys of the locks in a `synchronization` spec, in the format that Argo uses in the status."""
    keys = []
    for mutex in synchronization.get("mutexes") or []:
        keys.append(f"{mutex.get('namespace') or namespace}/Mutex/{mutex['name']}")
    for semaphore in synchronization.get("semaphores") or []:
        reference = semaphore["configMapKeyRef"]
        assert isinstance(reference, dict)
        keys.append(f"{semaphore.get('namespace') or namespace}/ConfigMap/{reference['name']}/{reference['key']}")
    return keys
