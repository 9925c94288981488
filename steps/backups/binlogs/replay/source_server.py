"""A minimal MySQL replication source. It supports TLS, authentication, a few system variables and the binlog dump."""

import errno
import secrets
import socket
import threading
import time
import uuid
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from socketserver import ThreadingTCPServer

from steps.clients.mysql.binlog.events import CHUNK_BYTES, Event
from steps.clients.mysql.binlog.protocol import COM_BINLOG_DUMP_GTID, MAX_PACKET, SERVER_ID, parse_dump_request
from steps.clients.mysql.binlog.scanner import pack_events
from steps.clients.mysql.connection import Credentials
from steps.clients.mysql.gtid import GtidSet
from steps.clients.mysql.server_session import (
    COM_QUERY,
    COM_QUIT,
    OK_PACKET,
    ServerSession,
    error_packet,
    result_set,
    tls_context,
)

PORT = 3307
"""The preferred listening port, which the NetworkPolicies allow. If it is already in use, any free port is used."""

Feed = Callable[[GtidSet], Iterable[Event | bytes | None]]
"""A function that takes a replica's executed GTID set and returns the events to send.

An item of bytes has the events of a batch. None makes the server flush its output, because the next event may be
delayed.
"""


class SourceServer(ThreadingTCPServer):
    """Serves binlog events from `feed` to clients that log in with the generated `credentials`.

    If the feed raises an exception, it is stored in `failure`.
    """

    daemon_threads = allow_reuse_address = True

    def __init__(self, host: str, port: int, version: str, feed: Feed) -> None:
        self.address_family = socket.AF_INET6 if ":" in host else socket.AF_INET
        super().__init__((host, port), _Session)
        self.host, self.port, self.version, self.feed = host, self.server_address[1], version, feed
        # A replica accepts passwords of at most 32 characters.
        self.credentials = Credentials("archive", secrets.token_hex(16))
        self.uuid, self.tls = uuid.uuid4(), tls_context()
        self.failure: Exception | None = None


@contextmanager
def serve(host: str, version: str, feed: Feed) -> Iterator[SourceServer]:
    """Run a replication source on the local address `host`. It reports `version` as its MySQL version."""
    try:
        server = SourceServer(host, PORT, version, feed)
    except OSError as error:
        if error.errno != errno.EADDRINUSE:
            raise
        server = SourceServer(host, 0, version, feed)
    with server:
        threading.Thread(target=server.serve_forever, args=(0.02,), name="binlog source", daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()


class _Session(ServerSession):
    server: SourceServer

    def handle(self) -> None:
        # Ignore connection errors. The replica either reconnects or reports the error in its channel status.
        with suppress(OSError):
            if not self.log_in(self.server.version, self.server.tls, self.server.credentials):
                return self.send(error_packet(1045, "Access denied"))
            while (command := self.receive()) and command[0] != COM_QUIT:
                if command[0] == COM_BINLOG_DUMP_GTID:
                    return self._dump(parse_dump_request(command[1:]))
                self.send(*(self._answer(command[1:].decode()) if command[0] == COM_QUERY else [OK_PACKET]))

    def _answer(self, sql: str) -> list[bytes]:
        """Answer a query from a replica's receiver thread. Only the queries observed with MySQL 9.7 are supported."""
        if sql.upper().startswith("SET "):
            return [OK_PACKET]
        values = {
            "UNIX_TIMESTAMP": int(time.time()),
            "SERVER_ID": SERVER_ID,
            "SERVER_UUID": self.server.uuid,
            "GTID_MODE": "ON",
            # The replica uses BINLOG_CHECKSUM only until it receives the first format description event.
            "BINLOG_CHECKSUM": "NONE",
        }
        for name, value in values.items():
            if name in sql.upper():
                return result_set(["v"], [[str(value)]])
        return [error_packet(1193, "Unknown system variable")]

    def _dump(self, known: GtidSet) -> None:
        self.request.settimeout(None)
        try:
            for event in self.server.feed(known):
                if isinstance(event, bytes):
                    packets, self.sequence = pack_events(event, self.sequence)
                    self.output += packets
                elif event is not None and event.rest:
                    self._queue_long(event)
                elif event is not None:
                    self.queue(b"\0" + event.data)
                if event is None or len(self.output) >= CHUNK_BYTES // 8:
                    self.send()
        except OSError:
            raise
        except Exception as error:  # Save the error, so that the thread that waits for the replica can raise it.
            self.server.failure = error

    def _queue_long(self, event: Event) -> None:
        packet = bytearray(b"\0" + event.data)
        for chunk in event.rest:
            packet += chunk
            if len(packet) >= MAX_PACKET:
                self.send(packet[:MAX_PACKET])
                del packet[:MAX_PACKET]
        self.queue(packet)
