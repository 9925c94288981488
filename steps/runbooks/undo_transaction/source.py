"""Reads a cluster's transactions from a given GTID onward, first from the binlog archive and then from the primary."""

from __future__ import annotations

from collections.abc import Generator, Sequence
from contextlib import closing
from datetime import datetime

from steps.backups.binlogs.archive.layout import Archive, Extent
from steps.backups.binlogs.archive.prefetch import open_pieces
from steps.backups.binlogs.lineage import why_not_following
from steps.backups.binlogs.members import read_logs
from steps.backups.encryption import Keyring
from steps.clients.mysql.binlog.events import BinlogReader, Transaction
from steps.clients.mysql.binlog.stream import follow
from steps.clients.mysql.connection import Credentials
from steps.clients.mysql.gtid import GtidSet
from steps.core.errors import Refused, Temporary

Transactions = Generator[tuple[Transaction, BinlogReader], None, None]


def find_extent(
    archives: Sequence[Archive],
    created: datetime | None,
    address: str,
    credentials: Credentials,
    wanted: GtidSet,
    confirmed: str,
) -> Extent:
    """Return the binlog archive of the live cluster's current GTID history.

    Args:
        archives: All archives stored under the cluster's name, newest first. Each covers one GTID history.
        created: Creation time of the cluster.
        confirmed: The history ID that the user passed as `history`, or an empty string.

    Raises:
        Refused: The cluster has no current archive, or the GTIDs in `wanted` are unknown or ambiguous.
    """
    logs = read_logs({"the primary": address}, credentials)
    if not logs or not logs[0].primary:
        raise Temporary("The primary has changed or does not respond.")
    if unknown := wanted - logs[0].executed:
        problem = f"the cluster has not executed {unknown}. Copy the GTID from `tiphys binlogs list`"
        raise Refused.because([f"{problem}. For a transaction of another cluster or history, use recover-table"])
    own = [each for each in archives if each.history.group == logs[0].group and each.history.is_of_cluster(created)]
    if not own or own[0].history.ended_by:
        problem = "the cluster has no current binlog archive. Run `tiphys binlogs status`"
        raise Refused.because([f'{problem}. Archiving requires the label tiphys.dev/binlogs: "on"'])
    extent, current = own[0].extent(), own[0].history.id
    if reason := why_not_following(extent, logs, credentials):
        raise Refused.because([f"the binlog archive no longer follows the cluster: {reason}. Use recover-table"])
    if confirmed and confirmed.rpartition("/")[2] != current:
        raise Refused.because([f"the cluster's history is {current}, not {confirmed}. Use recover-table"])
    for archive in [] if confirmed else own[1:]:
        if shared := wanted & ((older := archive.extent()).last.known - older.first.before):
            problem = f"the cluster's history forked, and {shared} is also in the older history {archive.history.id}"
            advice = f"If `tiphys binlogs list --json` shows your transaction in {current}, set history={current}"
            raise Refused.because([f"{problem}. {advice}. Otherwise use recover-table"])
    if early := wanted & extent.first.before:
        raise Refused.because([f"{early} is older than the binlog archive. Use recover-table with a backup"])
    if purged := logs[0].purged - extent.last.known:
        problem = f"the primary has purged {purged}, which is not archived, so the changes until now are unknown"
        advice = "If `tiphys binlogs status` shows no gap after the archiver has caught up, try again"
        raise Refused.because([f"{problem}. {advice}. Otherwise use recover-table"])
    return extent


class Log:
    """A cursor over the cluster's transactions.

    It starts at the archived binlog segment that contains the first transaction to undo.

    Attributes:
        known: The transactions before the cursor.
        format_description: The format description event that was read last.
    """

    def __init__(
        self, extent: Extent, wanted: GtidSet, address: str, credentials: Credentials, keyring: Keyring | None
    ) -> None:
        self._extent, self._address, self._credentials, self._keyring = extent, address, credentials, keyring
        first = extent.find(lambda piece: bool(piece.known & wanted))
        self._pieces = range(first, extent.last.number + 1)
        self.known = extent.archive.piece(first).before if self._pieces else extent.last.known
        self.format_description, self.checksum_bytes = b"", 0
        for gap in extent.last.gaps:
            if gap.gtids & wanted or gap.gtids - self.known:
                problem = f"the binlog archive lacks {gap}, so the changes since the transactions are unknown"
                raise Refused.because([f"{problem}. Use recover-table"])

    def read_until(self, executed: GtidSet) -> Transactions:
        """Yield the transactions after the cursor, until all of `executed` has been read."""
        if self._pieces:
            archived = self._extent.last.known - self.known
            with closing(open_pieces(self._extent.archive, self._pieces, archived, self._keyring)) as pieces:
                for _, reader in pieces:
                    yield from ((transaction, reader) for transaction in reader.transactions())
                    self._remember(reader)
            self._pieces, self.known = range(0), self._extent.last.known
        missing = executed - self.known
        if not (remaining := len(missing)):
            return
        # The stream can also contain transactions that were committed after `executed` was read.
        # Collect the GTIDs of newly committed transactions, so that the cursor's position (`known`) includes them.
        extra = []
        with follow(self._address, self._credentials, self.known) as stream, stream.long_timeout():
            for transaction in stream.reader.transactions():
                yield transaction, stream.reader
                if transaction.gtid not in missing:
                    extra.append(transaction.gtid)
                elif not (remaining := remaining - 1):
                    break
            self._remember(stream.reader)
        self.known |= missing | GtidSet.of(extra)

    def _remember(self, reader: BinlogReader) -> None:
        self.format_description, self.checksum_bytes = reader.format_description, reader.checksum_bytes
