"""A minimal MySQL replication source. It supports TLS, authentication, a few system variables and the binlog dump."""

from __future__ import annotations

import errno
import hashlib
import hmac
import secrets
import socket
import ssl
import struct
import tempfile
import threading
import time
import uuid
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from datetime import UTC, datetime, timedelta
from socketserver import BaseRequestHandler, ThreadingTCPServer

from steps.clients.mysql.binlog.events import CHUNK_BYTES, Event
from steps.clients.mysql.binlog.protocol import COM_BINLOG_DUMP_GTID, MAX_PACKET, SERVER_ID, parse_dump_request
from steps.clients.mysql.connection import Credentials
from steps.clients.mysql.gtid import GtidSet

PORT = 3307
"""The preferred listening port, which the NetworkPolicies allow. If it is already in use, any free port is used."""
LOGIN_SECONDS = 30.0

Feed = Callable[[GtidSet], Iterable[Event | None]]
"""A function that takes a replica's executed GTID set and returns the events to send.

A None item makes the server flush its output, because the next event may be delayed.
"""

_COM_QUIT, _COM_QUERY = 0x01, 0x03
_CLIENT_SSL = 0x800
_CAPABILITIES = 0x1 | 0x200 | _CLIENT_SSL | 0x2000 | 0x8000 | 0x80000
"""Capability flags: long passwords, protocol 4.1, TLS, transactions, scrambled passwords, authentication plugins."""
_OK, _EOF, _FAST_AUTH_OK = b"\0\0\0\2\0\0\0", b"\xfe\0\0\2\0", b"\1\3"
_TEXT_COLUMN = b"\3def\0\0\0\1v\0\x0c" + struct.pack("<HIBHBxx", 255, 1024, 0xFD, 0, 0)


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
        self.uuid, self.tls = uuid.uuid4(), _tls_context()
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


class _Session(BaseRequestHandler):
    server: SourceServer
    request: socket.socket

    def handle(self) -> None:
        self._sequence, self._output = 0, bytearray()
        self.request.settimeout(LOGIN_SECONDS)
        self.request.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        # Ignore connection errors. The replica either reconnects or reports the error in its channel status.
        with suppress(OSError):
            if not self._log_in():
                return self._send(_error(1045, "Access denied"))
            while (command := self._receive()) and command[0] != _COM_QUIT:
                if command[0] == COM_BINLOG_DUMP_GTID:
                    return self._dump(parse_dump_request(command[1:]))
                self._send(*(self._answer(command[1:].decode()) if command[0] == _COM_QUERY else [_OK]))

    def finish(self) -> None:
        self.request.close()

    def _log_in(self) -> bool:
        """Authenticate the client over TLS, using the fast path of caching_sha2_password."""
        nonce = secrets.token_urlsafe(15).encode()
        high, low = divmod(_CAPABILITIES, 1 << 16)
        details = struct.pack("<xI8sxHBHHB10x12sx", 1, nonce[:8], low, 255, 2, high, len(nonce) + 1, nonce[8:])
        self._send(b"\x0a" + self.server.version.encode() + details + b"caching_sha2_password\0")
        if not int.from_bytes(self._receive()[:4], "little") & _CLIENT_SSL:
            return False
        self.request = self.server.tls.wrap_socket(self.request, server_side=True)
        scramble = self._receive()[32:].partition(b"\0")[2][1:33]
        hashed = hashlib.sha256(self.server.credentials.password.encode()).digest()
        mask = hashlib.sha256(hashlib.sha256(hashed).digest() + nonce).digest()
        if not hmac.compare_digest(scramble, bytes(a ^ b for a, b in zip(hashed, mask, strict=True))):
            return False
        self._send(_FAST_AUTH_OK, _OK)
        return True

    def _answer(self, sql: str) -> list[bytes]:
        """Answer a query from a replica's receiver thread. Only the queries observed with MySQL 9.7 are supported."""
        if sql.upper().startswith("SET "):
            return [_OK]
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
                return [b"\1", _TEXT_COLUMN, _EOF, bytes([len(str(value))]) + str(value).encode(), _EOF]
        return [_error(1193, "Unknown system variable")]

    def _dump(self, known: GtidSet) -> None:
        self.request.settimeout(None)
        try:
            for event in self.server.feed(known):
                if event is not None and event.rest:
                    self._queue_long(event)
                elif event is not None:
                    self._queue(b"\0" + event.data)
                if event is None or len(self._output) >= CHUNK_BYTES // 8:
                    self._send()
        except OSError:
            raise
        except Exception as error:  # Save the error, so that the thread that waits for the replica can raise it.
            self.server.failure = error

    def _queue_long(self, event: Event) -> None:
        packet = bytearray(b"\0" + event.data)
        for chunk in event.rest:
            packet += chunk
            if len(packet) >= MAX_PACKET:
                self._send(packet[:MAX_PACKET])
                del packet[:MAX_PACKET]
        self._queue(packet)

    def _queue(self, payload: bytes | bytearray) -> None:
        self._output += (len(payload) | self._sequence % 256 << 24).to_bytes(4, "little")
        self._output += payload
        self._sequence += 1

    def _send(self, *payloads: bytes | bytearray) -> None:
        for payload in payloads:
            self._queue(payload)
        self.request.sendall(self._output)
        self._output = bytearray()

    def _receive(self) -> bytes:
        header = self._receive_exactly(4)
        self._sequence = header[3] + 1
        return self._receive_exactly(int.from_bytes(header[:3], "little"))

    def _receive_exactly(self, size: int) -> bytes:
        data = b""
        while len(data) < size:
            if not (part := self.request.recv(size - len(data))):
                raise ConnectionResetError
            data += part
        return data


def _error(number: int, message: str) -> bytes:
    return struct.pack("<BH", 0xFF, number) + f"#HY000{message}".encode()


def _tls_context() -> ssl.SSLContext:
    """Return a TLS context with a new self-signed certificate, like the one that a MySQL server generates."""
    from cryptography import x509
    from cryptography.hazmat.primitives import hashes
    from cryptography.hazmat.primitives.asymmetric import ec
    from cryptography.hazmat.primitives.serialization import BestAvailableEncryption, Encoding, PrivateFormat

    key, password, now = ec.generate_private_key(ec.SECP256R1()), secrets.token_hex().encode(), datetime.now(UTC)
    name = x509.Name.from_rfc4514_string("CN=Tiphys binlog archive")
    builder = x509.CertificateBuilder(name, name, key.public_key(), x509.random_serial_number())
    certificate = builder.not_valid_before(now).not_valid_after(now + timedelta(days=30)).sign(key, hashes.SHA256())
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    with tempfile.NamedTemporaryFile(buffering=0) as file:  # The ssl module can load keys only from files.
        file.write(key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, BestAvailableEncryption(password)))
        file.write(certificate.public_bytes(Encoding.PEM))
        context.load_cert_chain(file.name, password=password)
    return context
