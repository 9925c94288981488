"""Streams a member's binary log over the replication protocol, skipping the transactions in a given GTID set."""

import io
import select
import socket
import time
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from steps.clients.mysql.binlog.events import CHUNK_BYTES
from steps.clients.mysql.binlog.protocol import COM_BINLOG_DUMP_GTID, MAX_PACKET, dump_request
from steps.clients.mysql.binlog.scanner import Scanner, unpack_events
from steps.clients.mysql.connection import SERVER_PORT, Connection, Credentials, query, session
from steps.clients.mysql.gtid import GtidSet
from steps.core.errors import Temporary

HEARTBEAT_NANOSECONDS = 250_000_000
SILENCE_SECONDS = 4.0
"""Read timeout. A member that sends no events or heartbeats for this long is considered lost."""
IN_TRANSACTION_SECONDS = 60.0
"""Read timeout within a transaction. The server reads a whole event, of up to 1 GB, before it sends it."""
BATCH_SECONDS = 0.02
"""Delay before the next read if no data is available. Reading commits in batches uses less CPU than one at a time."""
_DUMP_NON_BLOCK = 0x01


class SourceLost(Temporary):
    """The member has stopped sending its binary log."""


class SourceSilent(SourceLost):
    """A read from the member timed out. It may be hung, searching its binary logs or reading a very large event."""


class BinlogStream:
    """Extracts the events from the packets of a binlog dump. Iterate over `reader` to get them."""

    def __init__(self, sock: socket.socket) -> None:
        self._socket = sock
        self.set_patience(0)
        packets = io.BufferedReader(_Receiver(sock), CHUNK_BYTES)
        self.reader = Scanner(io.BufferedReader(_Events(packets), CHUNK_BYTES))

    def set_patience(self, timeouts: int) -> None:
        """Set the read timeout, doubling it for each of the `timeouts` that have already occurred.

        A server sends no heartbeats while it reads a very large event, so it may need more time.
        """
        self._socket.settimeout(min(SILENCE_SECONDS * 2 ** min(timeouts, 16), IN_TRANSACTION_SECONDS))

    @contextmanager
    def long_timeout(self) -> Iterator[None]:
        """Use the longer read timeout within the block, for a large transaction."""
        before = self._socket.gettimeout()
        self._socket.settimeout(IN_TRANSACTION_SECONDS)
        yield
        self._socket.settimeout(before)


class _Events(io.RawIOBase):
    """The contents of the packets, without their headers."""

    def __init__(self, packets: io.BufferedReader[_Receiver]) -> None:
        self._packets = packets
        self._position = self._left = 0
        self._continued = False

    def readable(self) -> bool:
        return True

    def tell(self) -> int:
        return self._position

    def readinto(self, buffer: Any) -> int:
        data = self._next_bytes(len(buffer))
        buffer[: len(data)] = data
        self._position += len(data)
        return len(data)

    def _next_bytes(self, most: int) -> bytes:
        while not self._left:
            if not self._continued:
                events, size = unpack_events(self._packets.peek()[:most])
                if events:
                    self._packets.read(size)
                    return events
            # The next packet is incomplete, is part of a long event, or reports an error.
            self._begin_packet()
        data = self._packets.read(min(self._left, most))
        self._left -= len(data)
        return data

    def _begin_packet(self) -> None:
        length = self._left = int.from_bytes(self._packets.read(4)[:3], "little")
        if not self._continued:
            self._left -= 1
            if self._packets.read(1) != b"\0":
                # This is an error packet. Its message follows the error number and the SQLSTATE.
                message = self._packets.read(self._left)[8:]
                raise SourceLost(message.decode(errors="replace") or "the server ended the stream")
        self._continued = length == MAX_PACKET


class _Receiver(io.RawIOBase):
    def __init__(self, sock: socket.socket) -> None:
        self._socket = sock
        self._poll = select.poll()
        self._poll.register(sock, select.POLLIN)
        self._in_bulk = False

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        if not self._in_bulk and not self._poll.poll(0):
            time.sleep(BATCH_SECONDS)
        try:
            count = self._socket.recv_into(buffer)
        except TimeoutError as error:
            raise SourceSilent(f"the server sent nothing for {self._socket.gettimeout():g} s") from error
        except OSError as error:
            raise SourceLost(f"the connection was lost: {error}") from error
        if not count:
            raise SourceLost("the server closed the connection")
        self._in_bulk = count >= min(len(buffer), io.DEFAULT_BUFFER_SIZE)
        return count


@contextmanager
def follow(address: str, credentials: Credentials, known: GtidSet, wait: bool = True) -> Iterator[BinlogStream]:
    """Stream the transactions of a member that are not in `known`.

    If `wait` is false, the stream raises `SourceLost` at the end of the binary log instead of waiting for more.
    """
    with session(address, SERVER_PORT, credentials, timeout=SILENCE_SECONDS) as connection:
        yield request_binlog(connection, known, wait)


def request_binlog(connection: Connection, known: GtidSet, wait: bool = True) -> BinlogStream:
    """Like `follow`, but on an open connection, which cannot be used for anything else afterwards."""
    request = dump_request(known)
    if not wait:
        request = bytes([request[0] | _DUMP_NON_BLOCK]) + request[1:]
    # Set each variable under its old name too, because servers before 8.0.26 use "master" and "slave".
    # `binlog_checksum=NONE` affects only the first event. Later events keep the checksums of their log file.
    settings = {"binlog_checksum": "'NONE'", "heartbeat_period": HEARTBEAT_NANOSECONDS}
    variables = [f"@{role}_{name}={value}" for name, value in settings.items() for role in ("source", "master")]
    query(connection, f"SET {', '.join(variables)}, @replica_uuid='{uuid.uuid4()}', @slave_uuid=@replica_uuid")
    return BinlogStream(connection.send_command(COM_BINLOG_DUMP_GTID, request))
