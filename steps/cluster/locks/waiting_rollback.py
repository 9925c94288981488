"""The record, in the cluster lock, of a rollback that cannot finish because members are down.

The lock stays, so that `reap` finishes the rollback if the members return. Meanwhile, `rebuild-member` may take the
lock over for one of those members. It stores the rollback's lock in its own, and releasing its lock restores that one.
"""

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from steps.cluster.locks.record import WAITING_FOR, ClusterLock

OTHERS_DONE = "others_done"
"""Key in a lock's state. It is true if nothing remains to be rolled back except on the members that are down."""


def waiting(lock: ClusterLock, pods: Sequence[str], *, others_done: bool) -> ClusterLock:
    """Return `lock` with the record that its rollback waits for `pods`."""
    return replace(lock, previous_state={**lock.previous_state, WAITING_FOR: list(pods), OTHERS_DONE: others_done})


def after_rebuild(lock: ClusterLock, pod: str) -> dict[str, Any] | None:
    """Return the stored form of a rollback's lock after `pod` was rebuilt, or None if that completed the rollback."""
    pods = [name for name in lock.waiting_for if name != pod]
    others_done = bool(lock.previous_state.get(OTHERS_DONE))
    return None if others_done and not pods else waiting(lock, pods, others_done=others_done).stored()
