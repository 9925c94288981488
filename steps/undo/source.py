"""Reads a cluster's transactions from a given GTID onward, from the binlog archive, the primary, or both."""

from collections.abc import Callable, Generator, Iterator, Sequence
from contextlib import closing
from dataclasses import replace
from datetime import datetime

from steps.backups.binlogs.archive.layout import Archive, Extent
from steps.backups.binlogs.archive.prefetch import open_pieces
from steps.backups.binlogs.commits import read_commits
from steps.backups.binlogs.lineage import why_not_following
from steps.backups.binlogs.members import MemberLog, read_logs
from steps.backups.encryption import Keyring
from steps.clients.mysql.binlog.events import BinlogReader, Event, Transaction
from steps.clients.mysql.binlog.files import LIVE_HISTORY, start_of_file
from steps.clients.mysql.binlog.recent_commits import latest
from steps.clients.mysql.binlog.scanner import Batch, Scanner, Screen
from steps.clients.mysql.binlog.stream import follow
from steps.clients.mysql.connection import SERVER_PORT, Credentials, session
from steps.clients.mysql.gtid import Gtid, GtidSet
from steps.core.errors import Refused, Temporary

Transactions = Generator[tuple[Transaction, BinlogReader]]
type _Items[Item: Batch | Transaction] = Generator[tuple[Item, BinlogReader]]
CONFIRMED_GTIDS = 1000
"""Number of archived transactions at the end of a GTID range that are compared with the primary's."""


def find_extent(
    archives: Sequence[Archive],
    created: datetime | None,
    address: str,
    credentials: Credentials,
    wanted: GtidSet,
    confirmed: str,
) -> Extent | None:
    """Return the binlog archive of the live cluster's current GTID history, or None to read only the primary.

    The archive is not used if it is missing or incomplete and the primary still has all of `wanted`.

    Args:
        archives: All archives stored under the cluster's name, newest first. Each covers one GTID history.
        created: Creation time of the cluster.
        confirmed: The history ID that the user passed as `history`, or an empty string.

    Raises:
        Refused: The GTIDs in `wanted` are unknown or ambiguous, or the binlogs since then no longer exist.
    """
    logs = read_logs({"the primary": address}, credentials)
    if not logs or not logs[0].primary:
        raise Temporary("The primary has changed or does not respond.")
    if unknown := wanted - logs[0].executed:
        problem = f"the cluster has not executed {unknown}. Copy the GTID from `tiphys binlogs list`"
        raise Refused.because([f"{problem}. For a transaction of another cluster or history, use recover-table"])
    own = [each for each in archives if each.history.group == logs[0].group and each.history.is_of_cluster(created)]
    extent = own[0].extent() if own and not own[0].history.ended_by else None
    problem = "the cluster has no current binlog archive"
    if extent and (reason := why_not_following(extent, logs, credentials)):
        extent, problem = None, f"the binlog archive no longer follows the cluster: {reason}"
    current = extent.archive.history.id if extent else LIVE_HISTORY
    if confirmed and confirmed.rpartition("/")[2] not in (current, LIVE_HISTORY):
        raise Refused.because([f"the cluster's history is {current}, not {confirmed}. Use recover-table"])
    if not confirmed:
        _require_unambiguous(wanted, own[1:] if extent else own, current)
    if extent:
        problem = _missing_from(extent, wanted, logs[0])
    if not problem:
        return extent
    if purged := wanted & logs[0].purged:
        advice = (
            "If another member still has these binlogs, make it the primary with switch-primary and try again. "
            "Otherwise use recover-table or restore, with a backup from before the transactions"
        )
        raise Refused.because([f"the primary has purged {purged} from its binlogs, and {problem}. {advice}"])
    return None


def _require_unambiguous(wanted: GtidSet, older_archives: Sequence[Archive], current: str) -> None:
    for archive in older_archives:
        if shared := wanted & ((older := archive.extent()).last.known - older.first.before):
            problem = f"the cluster's history forked, and {shared} is also in the older history {archive.history.id}"
            advice = f"If `tiphys binlogs list --json` shows your transaction in {current}, set history={current}"
            raise Refused.because([f"{problem}. {advice}. Otherwise use recover-table"])


def _missing_from(extent: Extent, wanted: GtidSet, primary: MemberLog) -> str:
    """Return the reason why reading from `wanted` onward cannot start in the archive, or an empty string."""
    if early := wanted & extent.first.before:
        return f"{early} is older than the binlog archive"
    if purged := primary.purged - extent.last.known:
        return f"the binlog archive lacks {purged}. `tiphys binlogs status` shows whether the archiver is only behind"
    known = _start_in(extent, wanted)[1]
    gaps = (gap for gap in extent.last.gaps if gap.gtids & wanted or gap.gtids - known)
    return next((f"the binlog archive lacks {gap}" for gap in gaps), "")


def _start_in(extent: Extent, wanted: GtidSet) -> tuple[range, GtidSet]:
    """Return the numbers of the archived segments to read, and the transactions that precede them."""
    pieces = range(extent.find(lambda piece: bool(piece.known & wanted)), extent.last.number + 1)
    return pieces, extent.archive.piece(pieces.start).before if pieces else extent.last.known


class Log:
    """A cursor over the cluster's transactions.

    It starts at the archived binlog segment that contains the first transaction to undo. If that transaction is not
    archived, it starts at the primary's binlog file that contains it.

    Attributes:
        known: The transactions before the cursor.
        format_description: The format description event that was read last.
    """

    def __init__(
        self, extent: Extent | None, wanted: GtidSet, address: str, credentials: Credentials, keyring: Keyring | None
    ) -> None:
        self._extent, self._address, self._credentials, self._keyring = extent, address, credentials, keyring
        self._pieces, self.known = _start_in(extent, wanted) if extent else (range(0), GtidSet())
        self.format_description, self.checksum_bytes = b"", 0
        self._wanted = wanted
        if not self._pieces:
            with session(address, SERVER_PORT, credentials, what="the primary") as connection:
                self.known |= start_of_file(connection, lambda preceding: bool(preceding & wanted))
            # Without this check, a purge after `find_extent` would silently leave out some of the transactions.
            if purged := wanted & self.known:
                raise Temporary(f"The primary has just purged {purged} from its binlogs.")

    def read_until(self, executed: GtidSet) -> Transactions:
        """Yield the transactions after the cursor, until all of `executed` has been read."""
        return self._read(executed, Scanner.transactions)

    def scan_until(self, executed: GtidSet, screen: Screen) -> _Items[Batch | Transaction]:
        """Like `read_until`, but yield the ordinary transactions that `screen` does not show in batches."""
        # Commit times are compared only for single transactions, and only for those to undo.
        screen = replace(screen, shown=screen.shown | self._wanted)
        return self._read(
            executed, lambda reader: (item for item in reader.scan(screen) if not isinstance(item, Event))
        )

    def _read[Item: Batch | Transaction](
        self, executed: GtidSet, items_of: Callable[[Scanner], Iterator[Item]]
    ) -> _Items[Item]:
        if self._extent and self._pieces:
            yield from self._read_archive(self._extent, items_of)
        missing = executed - self.known
        if not (remaining := len(missing)):
            return
        # The stream can also contain transactions that were committed after `executed` was read.
        # Collect the GTIDs of newly committed transactions, so that the cursor's position (`known`) includes them.
        extra: list[Gtid] = []
        with follow(self._address, self._credentials, self.known) as stream, stream.long_timeout():
            for item in items_of(stream.reader):
                yield item, stream.reader
                if isinstance(item, Batch):
                    extra += item.gtids - missing
                    remaining -= len(item.gtids & missing)
                elif item.gtid in missing:
                    remaining -= 1
                else:
                    extra.append(item.gtid)
                if not remaining:
                    break
            self._remember(stream.reader)
        self.known |= missing | GtidSet.of(extra)

    def _read_archive[Item: Batch | Transaction](
        self, extent: Extent, items_of: Callable[[Scanner], Iterator[Item]]
    ) -> _Items[Item]:
        archived = extent.last.known - self.known
        logs = read_logs({"the primary": self._address}, self._credentials)
        if not logs:
            raise Temporary("The primary does not respond.")
        on_primary = read_commits(logs[0], self._credentials, latest(self._wanted & archived, CONFIRMED_GTIDS))
        with closing(open_pieces(extent.archive, self._pieces, archived, self._keyring)) as pieces:
            for _, reader in pieces:
                for item in items_of(reader):
                    # The archiver may have read a member whose GTIDs were shifted at the time.
                    if isinstance(item, Transaction) and on_primary.get(item.gtid, item.committed) != item.committed:
                        problem = f"the archive and the primary have different transactions as {item.gtid}"
                        raise Refused.because([f"{problem}. Use recover-table with a time"])
                    yield item, reader
                self._remember(reader)
        self._pieces = range(0)
        self.known = extent.last.known

    def _remember(self, reader: BinlogReader) -> None:
        self.format_description, self.checksum_bytes = reader.format_description, reader.checksum_bytes
