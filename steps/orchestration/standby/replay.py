"""Applies a growing archive to a standby, through the replication channel that a recovery uses."""

import threading
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing

from steps.backups.binlogs.archive.documents import Piece
from steps.backups.binlogs.archive.prefetch import open_pieces
from steps.backups.binlogs.dumped_parts import DumpedParts
from steps.backups.binlogs.impact.checks import TransactionRefused
from steps.backups.binlogs.replay.channel import CONNECT_SECONDS, channel_status, check_applier, start_channel
from steps.backups.binlogs.replay.feed import AHEAD_BYTES, KEEPALIVE_SECONDS, OutputLog
from steps.backups.binlogs.replay.source_server import SourceServer, serve
from steps.backups.binlogs.two_phase import Part, Phase
from steps.backups.dump_format.server_schema import Selection
from steps.backups.dump_format.source_settings import TRANSACTION_LIMIT
from steps.backups.recovery.run import SETTINGS
from steps.clients.mysql.binlog.events import CHUNK_BYTES, Event, Transaction
from steps.clients.mysql.binlog.scanner import Batch, Scanner, Screen
from steps.clients.mysql.connection import Connection, query
from steps.clients.mysql.gtid import Gtid, GtidSet
from steps.clients.mysql.held_gtids import executed
from steps.clients.mysql.prepared_xa import read_prepared
from steps.cluster.operations.standby_fence import Primary
from steps.cluster.state.join_guard import BACKUP_LOCK_SQL
from steps.cluster.state.restores.recovery import remove_channel
from steps.core.errors import StepError, Temporary
from steps.core.polling import now
from steps.orchestration.standby.changes import Unappliable, for_standby, standby_handling
from steps.orchestration.standby.source import Goal, Source

IDLE_SECONDS = 60
"""Time without work after which the channel is removed, because a crashed server cannot rejoin while it has one."""
_WORKERS = "replica_parallel_workers"


class Replay:
    """The replay on one primary. Close it to remove its channel."""

    def __init__(self, primary: Primary, source: Source, base: GtidSet) -> None:
        self._primary = primary
        self._source = source
        self._base = base
        self._channel = ExitStack()
        self._feed: _Feed | None = None
        self._busy_at = now()

    def position(self) -> GtidSet:
        return self._base | executed(self._primary.connection)

    def advance(self, goal: Goal) -> bool:
        """Let the primary apply up to `goal` in the background, and return whether it has arrived there.

        Raises:
            Temporary: The primary or the bucket is unavailable.
            Unappliable: All transactions before the one that it names are applied.
            StepError: The archive cannot be read, or the primary cannot connect to this step.
        """
        if not self._primary.has_role():
            raise Temporary(f"{self._primary.member.pod} is no longer the primary.")
        position = self.position()
        if position.contains(goal.gtids):
            self._close_if_idle()
            return True
        self._busy_at = now()
        feed = self._feed or self._open(position, goal)
        feed.position = position
        feed.goal = goal
        self._check_channel()
        return False

    def close(self) -> None:
        self._feed = None
        self._channel.close()

    def _close_if_idle(self) -> None:
        """The channel stays during a backup, which would otherwise have to give up its protection from DDL."""
        is_idle = self._feed is not None and now() - self._busy_at > IDLE_SECONDS
        if is_idle and not query(self._primary.connection, BACKUP_LOCK_SQL):
            self.close()

    def _open(self, position: GtidSet, goal: Goal) -> _Feed:
        connection = self._primary.connection
        feed = self._feed = _Feed(self._source, self._primary, position, goal)
        [(version,)] = query(connection, "SELECT @@version")
        self._server = self._channel.enter_context(serve(connection.local_address, version, feed))
        self._channel.callback(feed.ended.set)
        self._channel.callback(remove_channel, connection)
        _start_with_more_workers(connection, self._server)
        self._connected_at = now()
        return feed

    def _check_channel(self) -> None:
        connection = self._primary.connection
        try:
            check_applier(connection)
        except TransactionRefused as error:
            raise Unappliable(error.gtid, f"error {error.number}: {error.detail}") from error
        if self._server.failure:
            raise self._server.failure
        [(state, message)] = channel_status(connection, "connection_status", "service_state, last_error_message")
        if state == "OFF":
            raise Temporary(f"The primary stopped reading the archive: {message or 'its channel was stopped'}")
        if state == "ON":
            self._connected_at = now()
        elif now() - self._connected_at > CONNECT_SECONDS:
            address = f"{self._server.host}:{self._server.port}"
            raise StepError(f"The primary cannot connect to this step at {address}. Allow that in the NetworkPolicies.")


def _start_with_more_workers(connection: Connection, server: SourceServer) -> None:
    """Start the channel with a recovery's number of workers. It keeps them, so the setting is put back at once."""
    [(own,)] = query(connection, f"SELECT @@{_WORKERS}")
    try:
        query(connection, f"SET GLOBAL {_WORKERS} = %s", [max(own, SETTINGS[_WORKERS])])
        start_channel(connection, server)
    finally:
        query(connection, f"SET GLOBAL {_WORKERS} = %s", [own])


class _Feed:
    """The events for one connection of the primary. Another thread keeps `position` and `goal` up to date."""

    def __init__(self, source: Source, primary: Primary, position: GtidSet, goal: Goal) -> None:
        self.position = position
        self.goal = goal
        self.ended = threading.Event()
        self._source = source
        self._accounts = Selection(
            exclude_users=(primary.credentials.user, source.extent.archive.history.administrator)
        )
        [(self._size_limit,)] = query(primary.connection, f"SELECT @@{TRANSACTION_LIMIT}")
        self._number = source.first_missing(position)
        self._sent = position
        self._prepared = set(read_prepared(primary.connection))
        self._dumped = DumpedParts(source.extent.archive, position, source.keyring)
        self._last_sent: Gtid | None = None
        self._output = OutputLog()
        self._unconfirmed: deque[tuple[GtidSet, int]] = deque()
        self._first_connection = threading.Lock()
        self._end_of_connection: Exception = Temporary("The primary has lost its connection to this step.")

    def __call__(self, _known: GtidSet) -> Iterator[Event | bytes | None]:
        if not self._first_connection.acquire(blocking=False):
            raise self._end_of_connection  # The primary also reconnects after an error of this feed.
        try:
            while not self.ended.is_set():
                yield from self._send(self.goal)
                yield from self._wait_until(lambda: not self._sent.contains(self.goal.gtids))
        except Exception as error:
            self._end_of_connection = error
            yield from self._wait_until(lambda: self._last_sent is None or self._last_sent in self.position)
            raise

    def _send(self, goal: Goal) -> Iterator[Event | bytes | None]:
        wanted = goal.gtids - self._sent
        numbers = range(self._number, goal.number + 1)
        with closing(open_pieces(self._source.extent.archive, numbers, wanted, self._source.keyring)) as pieces:
            for piece, reader in pieces:
                self._unconfirmed.append((piece.gtids & wanted, self._output.size))
                yield from self._send_piece(piece, reader, wanted)
                yield from self._wait_until(self._has_room)
                if self.ended.is_set():
                    return
        self._sent |= wanted
        self._number = goal.number + self._sent.contains(self._source.piece(goal.number).known)

    def _send_piece(self, piece: Piece, reader: Scanner, wanted: GtidSet) -> Iterator[Event | bytes]:
        # No transaction of a batch is larger than the scanner's buffer, so only a lower limit concerns them.
        shown = piece.gtids if 0 < self._size_limit < CHUNK_BYTES else GtidSet()
        for item in reader.scan(Screen(wanted=wanted & piece.gtids, shown=shown, handling=standby_handling)):
            if isinstance(item, Batch):
                yield from self._output.continue_from(piece.source, reader)
                yield self._output.rewrite_batch(item, keeps_text=False)
                self._last_sent = item.last
            elif isinstance(item, Transaction):
                self._check_size(item)
                part = Part(item.events, reader.checksum_bytes)
                if part.phase == Phase.COMMIT and part.xid not in self._prepared:
                    part = Part(iter(self._dumped.in_one_phase(part, reader.checksum_bytes)), reader.checksum_bytes)
                events = for_standby(item.gtid, part, reader.checksum_bytes, self._accounts, self._prepared)
                yield from self._output.continue_from(piece.source, reader)
                yield from map(self._output.rewrite, events)
                self._last_sent = item.gtid
                if part.phase == Phase.PREPARE:
                    self._prepared.add(part.xid)
                elif part.is_second:
                    self._prepared.discard(part.xid)

    def _check_size(self, transaction: Transaction) -> None:
        if 0 < self._size_limit < transaction.size:  # MySQL's error is the same as in a failover.
            reason = f"its {transaction.size:,} bytes exceed {TRANSACTION_LIMIT}; see set-config"
            raise Unappliable(str(transaction.gtid), reason)

    def _has_room(self) -> bool:
        while self._unconfirmed and self.position.contains(self._unconfirmed[0][0]):
            self._unconfirmed.popleft()
        return not self._unconfirmed or self._output.size - self._unconfirmed[0][1] <= AHEAD_BYTES

    def _wait_until(self, is_ready: Callable[[], bool]) -> Iterator[Event | None]:
        yield None
        silent_since = now()
        while not is_ready() and not self.ended.wait(0.05):
            if now() - silent_since > KEEPALIVE_SECONDS:
                silent_since = now()
                yield from (*self._output.next_file(), None)
