"""Finds who holds the rows for which sessions wait.

performance_schema.data_lock_waits pairs each waiting session with all that are before it in its queue, so it grows with
the square of that queue. MySQL 8.4.2 blocks all row locking while it fills the table.
"""

from collections import defaultdict
from collections.abc import Mapping

from steps.clients.mysql.connection import Connection, query

MAX_PAIRS = 5000
"""If the table would be larger, only the first session of each queue is looked up."""
MAX_QUEUES = 50

_WAITS = "SELECT requesting_thread_id, blocking_thread_id FROM performance_schema.data_lock_waits"


def row_holders(connection: Connection, requests: Mapping[int, str]) -> dict[int, set[int]]:
    """Return the threads that are in the way of each waiting thread, without the others in its own queue.

    Args:
        requests: InnoDB's ID of the requested lock for each waiting thread, with the longest wait first.
    """
    by_row = defaultdict(list)
    for thread, lock in requests.items():
        by_row[_row_of(lock)].append(thread)
    queues = sorted(by_row.values(), key=len, reverse=True)
    holders: dict[int, set[int]] = defaultdict(set)
    if sum(len(queue) ** 2 for queue in queues) / 2 > MAX_PAIRS:
        for queue in queues[:MAX_QUEUES]:
            pairs = query(connection, f"{_WAITS} WHERE requesting_thread_id = {queue[0]}")
            holders |= dict.fromkeys(queue, {holder for _, holder in pairs} - set(queue))
    elif queues:
        for waiter, holder in query(connection, f"{_WAITS} LIMIT {2 * MAX_PAIRS}"):
            holders[waiter].add(holder)
        for queue in queues:
            for waiter in queue:
                # A shared request can wait only for an exclusive one that is before it.
                holders[waiter] = holders[waiter] - set(queue) or holders[waiter]
    return holders


def _row_of(lock: str) -> tuple[str, ...]:
    """Return the tablespace, page and position in a lock's ID. The other parts differ between requests."""
    return tuple(lock.split(":")[-4:-1])
