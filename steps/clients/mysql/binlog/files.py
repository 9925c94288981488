"""Finds the binary log file of a server that contains a GTID or a time, by reading only the start of a few files."""

from bisect import bisect_left
from collections.abc import Callable

from steps.clients.mysql.connection import Connection, query
from steps.clients.mysql.gtid import GtidSet

LIVE_HISTORY = "live"
"""The history ID of the transactions in a cluster's own binary logs, as opposed to those in an archive."""


def start_of_file(connection: Connection, is_too_late: Callable[[GtidSet], bool]) -> GtidSet:
    """Return the transactions that precede the newest binary log file that does not start too late.

    The oldest file is used if all files start too late.

    Args:
        is_too_late: Receives the transactions that precede a file. If it is true for a file, it must be true for all
            newer files.
    """
    names = [row[0] for row in query(connection, "SHOW BINARY LOGS")]
    # The Previous_gtids event omits the transactions that the server never logged, such as those of a clone.
    purged = GtidSet.parse(query(connection, "SELECT @@global.gtid_purged")[0][0])

    def preceding(name: str) -> GtidSet | None:
        events = query(connection, "SHOW BINLOG EVENTS IN %s LIMIT 2", [name])
        return next((GtidSet.parse(str(event[5])) | purged for event in events if event[2] == "Previous_gtids"), None)

    # A crash can leave a file without that event. Treating the file as too late only makes the caller read more.
    index = bisect_left(names, True, lo=1, key=lambda name: (gtids := preceding(name)) is None or is_too_late(gtids))
    return preceding(names[index - 1]) or purged
