"""Taking over a backup's GTIDs: a new cluster then counts the backup's transactions among its own.

A replica of the old cluster, or a replay of the old binary logs, must not bring these transactions once more. A server
learns that by ``SET GLOBAL gtid_purged``, but refuses it while group replication runs (error 3911), and to stop a whole
group for it would be an outage that the operator also tries to mend. So each GTID is committed once as an empty
transaction: it goes to every member through the group, as it does by hand when a GTID is to be skipped.
"""

from __future__ import annotations

import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from steps.binlogs.values import parse_gtids
from steps.errors import BadParameters, StepError
from steps.log import log
from steps.mysql.connection import query
from steps.restore.rows import Target

MAX_TRANSACTIONS = 50_000
"""More GTIDs than this are not taken over: each is a commit of the whole group."""

BATCH_SIZE = 500
"""Transactions in one packet: otherwise each would wait for its own answer."""

CONNECTIONS = 16
"""Each commit waits for the disks of the members; commits of several connections wait together."""


def intervals(gtid_set: str) -> list[tuple[str, int, int]]:
    """Return the intervals of a GTID set: ``uuid`` or ``uuid:tag``, first and last number.

    Raises:
        StepError: it is no GTID set.
    """
    try:
        parts = parse_gtids("gtidExecuted", "".join(gtid_set.split())).parts
    except BadParameters:
        raise StepError(f"{gtid_set!r:.200} is no GTID set. The backup's @.json is damaged.") from None
    return [(source, first, last) for source, ranges in parts.items() for first, last in ranges]


def take_over(target: Target, gtid_set: str, most: int = MAX_TRANSACTIONS) -> str:
    """Make the group count a backup's transactions as executed, and return what came of it.

    Returns:
        "taken-over", or "too-many" where it would take more than `most` transactions: then nothing was done.
    """
    with target.session() as connection:
        left = str(query(connection, "SELECT GTID_SUBTRACT(%s, @@global.gtid_executed)", [gtid_set])[0][0])
        todo = intervals(left)
        members = "SELECT 1 FROM performance_schema.replication_group_members WHERE member_state <> 'OFFLINE'"
        if todo and not query(connection, members):
            # A server on its own, before its group is made: members that join take this over from it.
            query(connection, "SET GLOBAL gtid_purged = %s", [f"+{left}"])
            todo = []
    count = sum(last - first + 1 for _, first, last in todo)
    if count > most:
        log("gtids-not-adopted", transactions=count, most=most, gtid_executed_of_backup=gtid_set)
        return "too-many"
    numbered = (f"{origin}:{number}" for origin, first, last in todo for number in range(first, last + 1))
    batches, one_at_a_time = _batches(numbered), threading.Lock()

    def commit_batches() -> None:
        with target.session() as connection:
            while True:
                with one_at_a_time:
                    batch = next(batches, None)
                if batch is None:
                    return
                _commit_empty(connection, batch)

    with ThreadPoolExecutor(CONNECTIONS) as pool:
        workers = [pool.submit(commit_batches) for _ in range(min(CONNECTIONS, -(-count // BATCH_SIZE)))]
        for worker in workers:
            worker.result()
    log("gtids-adopted", transactions=count)
    return "taken-over"


def _batches(gtids: Iterator[str]) -> Iterator[list[str]]:
    batch: list[str] = []
    for gtid in gtids:
        batch.append(gtid)
        if len(batch) == BATCH_SIZE:
            yield batch
            batch = []
    if batch:
        yield batch


def _commit_empty(connection: Any, gtids: list[str]) -> None:
    sql = ";".join(f"SET gtid_next='{gtid}';COMMIT" for gtid in gtids) + ";SET gtid_next='AUTOMATIC'"
    cursor = connection.cursor()
    try:
        cursor.execute(sql)
        while cursor.nextset():
            pass
    finally:
        cursor.close()
