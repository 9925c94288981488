"""The server side of the MySQL client/server protocol: packets, TLS, authentication and text result sets."""

import hashlib
import hmac
import secrets
import socket
import ssl
import struct
import tempfile
from collections.abc import Iterable, Sequence
from datetime import UTC, datetime, timedelta
from socketserver import BaseRequestHandler

lazy from cryptography import x509
lazy from cryptography.hazmat.primitives import hashes
lazy from cryptography.hazmat.primitives.asymmetric import ec
lazy from cryptography.hazmat.primitives.serialization import BestAvailableEncryption, Encoding, PrivateFormat

from steps.clients.mysql.connection import Credentials

LOGIN_SECONDS = 30.0

COM_QUIT, COM_QUERY = 0x01, 0x03
_CLIENT_SSL = 0x800
_CAPABILITIES = 0x1 | 0x200 | _CLIENT_SSL | 0x2000 | 0x8000 | 0x80000
"""Capability flags: long passwords, protocol 4.1, TLS, transactions, scrambled passwords, authentication plugins."""
OK_PACKET, _EOF, _FAST_AUTH_OK = b"\0\0\0\2\0\0\0", b"\xfe\0\0\2\0", b"\1\3"


class ServerSession(BaseRequestHandler):
    """A client's connection. A subclass implements `handle`, in which it calls `log_in` and then answers commands.

    Attributes:
        sequence: The sequence number of the next packet.
        output: Packets that are queued and not yet sent.
    """

    request: socket.socket

    def setup(self) -> None:
        self.sequence, self.output = 0, bytearray()
        self.request.settimeout(LOGIN_SECONDS)
        self.request.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    def finish(self) -> None:
        self.request.close()

    def log_in(self, version: str, tls: ssl.SSLContext, credentials: Credentials, *others: Credentials) -> bool:
        """Authenticate the client over TLS, using the fast path of caching_sha2_password.

        The account whose password the client knows is stored in the attribute `account`.
        """
        nonce = secrets.token_urlsafe(15).encode()
        high, low = divmod(_CAPABILITIES, 1 << 16)
        details = struct.pack("<xI8sxHBHHB10x12sx", 1, nonce[:8], low, 255, 2, high, len(nonce) + 1, nonce[8:])
        self.send(b"\x0a" + version.encode() + details + b"caching_sha2_password\0")
        if not int.from_bytes(self.receive()[:4], "little") & _CLIENT_SSL:
            return False
        self.request = tls.wrap_socket(self.request, server_side=True)
        scramble = self.receive()[32:].partition(b"\0")[2][1:33]
        for account in (credentials, *others):
            hashed = hashlib.sha256(account.password.encode()).digest()
            mask = hashlib.sha256(hashlib.sha256(hashed).digest() + nonce).digest()
            if hmac.compare_digest(scramble, bytes(a ^ b for a, b in zip(hashed, mask, strict=True))):
                self.account = account
                self.send(_FAST_AUTH_OK, OK_PACKET)
                return True
        return False

    def queue(self, payload: bytes | bytearray) -> None:
        self.output += (len(payload) | self.sequence % 256 << 24).to_bytes(4, "little")
        self.output += payload
        self.sequence += 1

    def send(self, *payloads: bytes | bytearray) -> None:
        for payload in payloads:
            self.queue(payload)
        self.request.sendall(self.output)
        self.output = bytearray()

    def receive(self) -> bytes:
        header = self._receive_exactly(4)
        self.sequence = header[3] + 1
        return self._receive_exactly(int.from_bytes(header[:3], "little"))

    def _receive_exactly(self, size: int) -> bytes:
        data = b""
        while len(data) < size:
            if not (part := self.request.recv(size - len(data))):
                raise ConnectionResetError
            data += part
        return data


def result_set(names: Sequence[str], rows: Iterable[Sequence[str | None]]) -> list[bytes]:
    """Return the packets of a result set with text columns. Each name and value must be shorter than 251 bytes."""
    details = b"\0\x0c" + struct.pack("<HIBHBxx", 255, 1024, 0xFD, 0, 0)
    columns = [b"\3def\0\0\0" + _text(name) + details for name in names]
    return [bytes([len(columns)]), *columns, _EOF, *(b"".join(map(_text, row)) for row in rows), _EOF]


def _text(value: str | None) -> bytes:
    return b"\xfb" if value is None else bytes([len(value.encode())]) + value.encode()


def error_packet(number: int, message: str) -> bytes:
    return struct.pack("<BH", 0xFF, number) + f"#HY000{message}".encode()


def tls_context() -> ssl.SSLContext:
    """Return a TLS context with a new self-signed certificate, like the one that a MySQL server generates."""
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
