"""Finds the transactions with which a cluster has changed the application's data or accounts by itself."""

import threading

from steps.backups.binlogs.archive.documents import iso
from steps.clients.mysql.binlog.events import Transaction
from steps.clients.mysql.binlog.stream import follow
from steps.clients.mysql.connection import query
from steps.clients.mysql.gtid import Gtid, GtidSet, describe_gtids, uuids_of, with_uuids
from steps.clients.mysql.held_gtids import executed
from steps.cluster.operations.standby_fence import Primary
from steps.core.errors import Temporary
from steps.core.polling import poll
from steps.core.threads import start_daemon
from steps.orchestration.standby.changes import changed_data

MOST_LISTED = 10
READ_SECONDS = 600
_ALL_NUMBERS = ((1, 2**62),)


class LocalWrites:
    """Reads the group's own transactions from the primary's binary log until it is closed.

    The stream stays open, because the server would otherwise search its current file again for each new transaction.

    Attributes:
        checked: The own transactions that are known to be harmless, such as those of the operator.
    """

    def __init__(self, primary: Primary, checked: GtidSet) -> None:
        self._primary = primary
        self._group = primary.group
        self._found: dict[Gtid, str] = {}
        self._ended = threading.Event()
        held = executed(primary.connection)
        self.checked = self._own(checked & held)
        [(purged,)] = query(primary.connection, "SELECT @@gtid_purged")
        self._purged = self._own(GtidSet.parse(purged)) - checked
        of_others = held - self._own(held)
        future = GtidSet(dict.fromkeys(uuids_of(of_others) - {primary.member.id}, _ALL_NUMBERS))
        self._reading = start_daemon(lambda: self._read(of_others | future | self.checked | self._purged))

    @property
    def listed(self) -> GtidSet:
        """The writes that were found, and the transactions that cannot be checked."""
        return GtidSet.of(self._found.copy()) | self._purged

    def close(self) -> None:
        self._ended.set()

    def describe(self) -> str:
        """Read up to the primary's last transaction, and list the writes. The result is empty if there are none."""
        own = self._own(executed(self._primary.connection)) - self._purged
        for _ in poll(READ_SECONDS, interval=0.02):
            found = self._found.copy()
            unread = own - self.checked - GtidSet.of(found)
            if not unread or len(found) >= MOST_LISTED:
                parts = [f"{gtid} {change}" for gtid, change in found.items()]
                if unread:
                    parts.append(f"{describe_gtids(unread)} followed")
                if self._purged:
                    parts.append(f"{describe_gtids(self._purged)} cannot be checked, because the binary log was purged")
                return "; ".join(parts)
            if self._reading.done():
                self._reading.result()
        raise Temporary(f"The binary log of {self._primary.member.pod} was not read within {READ_SECONDS} s.")

    def _own(self, gtids: GtidSet) -> GtidSet:
        return with_uuids(gtids, [self._group])

    def _read(self, skipped: GtidSet) -> None:
        with follow(self._primary.member.address, self._primary.credentials, skipped) as stream, stream.long_timeout():
            for item in stream.reader:
                if self._ended.is_set() or len(self._found) >= MOST_LISTED:
                    return
                if not (isinstance(item, Transaction) and item.gtid.source.startswith(self._group)):
                    continue
                if name := changed_data(item, stream.reader.checksum_bytes, self._primary.credentials.user):
                    self._found[item.gtid] = f"changed {name} at {iso(item.committed)}"
                else:
                    self.checked |= GtidSet.of([item.gtid])
