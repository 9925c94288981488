"""Adds a backup's GTIDs to the executed GTID set of a new cluster.

This keeps a replica of the old cluster, or a replay of the old binary logs, from applying those transactions again.
``SET GLOBAL gtid_purged`` is rejected while Group Replication runs (error 3911), and stopping the group would cause an
outage that the operator would try to repair. Each GTID is therefore committed as an empty transaction, which is the
usual way to skip a GTID, and replicates to every member.
"""

from collections.abc import Iterator
from itertools import islice

from steps.backups.binlogs.values import parse_gtids
from steps.backups.loading.rows import Target
from steps.clients.mysql.connection import Connection, query
from steps.core.errors import BadParameters, StepError
from steps.core.log import log
from steps.core.threads import share_work

MAX_TRANSACTIONS = 50_000
"""Maximum number of GTIDs to mark as executed. It is limited because each GTID costs one group-wide commit."""

BATCH_SIZE = 500
"""Number of empty transactions to send in one packet, which avoids a round trip per transaction."""

CONNECTIONS = 16
"""Number of connections that commit in parallel, so that their waits for the members' disks overlap."""


def intervals(gtid_set: str) -> list[tuple[str, int, int]]:
    """Return the intervals of a GTID set as (``uuid`` or ``uuid:tag``, first number, last number).

    Raises:
        StepError: The text is not a valid GTID set.
    """
    try:
        parts = parse_gtids("gtidExecuted", "".join(gtid_set.split())).parts
    except BadParameters:
        raise StepError(
            f"{gtid_set!r:.200} is not a GTID set. The backup's @.json is damaged. Restore from a different backup."
        ) from None
    return [(source, first, last) for source, ranges in parts.items() for first, last in ranges]


def take_over(target: Target, gtid_set: str, most: int = MAX_TRANSACTIONS) -> str:
    """Mark a backup's transactions as executed in the group.

    Returns:
        "taken-over" on success. If more than `most` empty transactions would have to be committed, nothing is changed
        and the result is "too-many".
    """
    with target.session() as connection:
        unexecuted = str(query(connection, "SELECT GTID_SUBTRACT(%s, @@global.gtid_executed)", [gtid_set])[0][0])
        todo = intervals(unexecuted)
        members = "SELECT 1 FROM performance_schema.replication_group_members WHERE member_state <> 'OFFLINE'"
        if todo and not query(connection, members):
            # Set `gtid_purged` directly, since the server is not in a group yet. Later members inherit the value.
            query(connection, "SET GLOBAL gtid_purged = %s", [f"+{unexecuted}"])
            todo = []
    count = sum(last - first + 1 for _, first, last in todo)
    if count > most:
        log("gtids-not-adopted", transactions=count, most=most, gtid_executed_of_backup=gtid_set)
        return "too-many"
    numbered = (f"{origin}:{number}" for origin, first, last in todo for number in range(first, last + 1))
    all_batches = iter(lambda: list(islice(numbered, BATCH_SIZE)), [])

    def commit_batches(batches: Iterator[list[str]]) -> None:
        with target.session() as connection:
            for batch in batches:
                _commit_empty(connection, batch)

    share_work(commit_batches, all_batches, min(CONNECTIONS, -(-count // BATCH_SIZE)))
    log("gtids-adopted", transactions=count)
    return "taken-over"


def _commit_empty(connection: Connection, gtids: list[str]) -> None:
    sql = ";".join(f"SET gtid_next='{gtid}';COMMIT" for gtid in gtids) + ";SET gtid_next='AUTOMATIC'"
    cursor = connection.cursor()
    try:
        cursor.execute(sql)
        while cursor.nextset():
            pass
    finally:
        cursor.close()
