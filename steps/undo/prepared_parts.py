"""Finds the prepared part of an XA transaction of which the user has named only the XA COMMIT."""

from collections import deque
from collections.abc import Callable, Iterator
from contextlib import closing

from steps.backups.binlogs.two_phase import Pairing, Part
from steps.clients.mysql.binlog.events import Transaction
from steps.clients.mysql.binlog.recent_commits import latest
from steps.clients.mysql.binlog.scanner import Handling, Screen
from steps.clients.mysql.gtid import Gtid, GtidSet
from steps.core.errors import Refused
from steps.undo.source import Log

_LOOK_BACK_FACTOR = 100


def find_prepared_parts(open_log: Callable[[GtidSet], Log], commits: GtidSet, lost: GtidSet) -> GtidSet:
    """Return the GTIDs of the prepared parts. Raise Refused if the binlogs do not reach back to one of them.

    Args:
        open_log: Returns a cursor that starts at the first of some transactions, or earlier.
        lost: The transactions that precede all binlogs.
    """
    start = commits
    look_back = 1
    while True:
        log = open_log(start)
        earlier = log.known - lost
        found = dict(_pairs(log, commits))
        missing = commits - GtidSet.of(found)
        if not missing:
            return GtidSet.of(found.values())
        if not earlier:
            problem = f"{missing} commits an XA transaction whose rows are no longer in the binlogs"
            raise Refused.because([f"{problem}. Use recover-table instead"])
        start = latest(earlier, look_back)
        look_back *= _LOOK_BACK_FACTOR


def _pairs(log: Log, commits: GtidSet) -> Iterator[tuple[Gtid, Gtid]]:
    """Yield each of `commits` with its prepared part, if that follows the cursor."""
    pairing = Pairing[Gtid]()
    remaining = len(commits)
    with closing(log.scan_until(commits, Screen(handling=lambda _: Handling.PASS))) as items:
        for item, reader in items:
            if not isinstance(item, Transaction):
                continue
            part = Part(item.events, reader.checksum_bytes)
            deque(part.events, maxlen=0)
            prepared = pairing.follow(part, item.gtid)
            if item.gtid in commits:
                if prepared:
                    yield item.gtid, prepared
                if not (remaining := remaining - 1):
                    return
