"""The rules by which a server or Router proves its identity. They apply after the TLS handshake, before the login."""

import functools
import hashlib
import ssl
from abc import ABC, abstractmethod
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass
from typing import Any, Protocol

lazy from mysql.connector import InterfaceError

from steps.core.errors import Temporary
from steps.core.log import log

NOT_VERIFIED = 2026
"""The client error CR_SSL_CONNECTION_ERROR. The peer was rejected, and will be again until someone acts."""
NOT_YET_VERIFIED = 2999
"""A client error that MySQL does not use. The peer was rejected for a reason that may pass, such as a replaced pod."""
REJECTIONS = (NOT_VERIFIED, NOT_YET_VERIFIED)


class UnverifiedPeer(Temporary):
    """A program responds at the address, but its identity is not established. The server may well be running."""


@dataclass(frozen=True)
class Peer:
    """The other end of a TLS connection. It has proved that it has the private key of `chain[0]`.

    Attributes:
        chain: The certificates that it sent, in DER format. Its own is the first.
        names: The host names in its certificate, if a CA has verified that.
    """

    address: str
    is_router: bool
    chain: tuple[bytes, ...]
    names: tuple[str, ...]

    @classmethod
    def of(cls, sock: ssl.SSLSocket, address: str, is_router: bool) -> Peer:
        verified: Any = sock.getpeercert() or {}
        names = [value for kind, value in verified.get("subjectAltName", ()) if kind == "DNS"]
        common_names = [value for part in verified.get("subject", ()) for key, value in part if key == "commonName"]
        issuers = sock.get_unverified_chain()[1:]
        own = sock.getpeercert(binary_form=True) or b""
        return cls(address, is_router, (own, *issuers), tuple(names or common_names))

    @property
    def fingerprint(self) -> str:
        """The SHA-256 digest of its certificate, in lowercase hexadecimal digits."""
        return hashlib.sha256(self.chain[0]).hexdigest()


class Verified(Protocol):
    """A connection whose peer was accepted."""

    @property
    def peer(self) -> Peer: ...


class UnknownCertificate(Exception):
    """Ends a connection before the login, and hands the peer's certificate to the code that opened it."""

    def __init__(self, peer: Peer) -> None:
        self.peer = peer


class Trust(ABC):
    """Decides whether a peer may receive a password."""

    @abstractmethod
    def check(self, peer: Peer) -> None:
        """Raise an error unless the peer is the intended one."""

    def context(self, is_router: bool) -> ssl.SSLContext:
        """Return the context for the handshake. By default, it leaves the whole decision to `check`."""
        return tls_context()

    @property
    def advice(self) -> str:
        """The next step if a peer offers no TLS, or `context` rejects its certificate."""
        return "Turn on TLS there."

    def handshake_error(self, peer: str, reason: str) -> Exception:
        """Return the error for a certificate that `context` has rejected. `peer` is the subject of a sentence."""
        return rejection(f"{peer} has a certificate that cannot be verified ({reason}). {self.advice}")

    def connect[T: Verified](self, host: str, port: int, attempt: Callable[[Trust], T]) -> T:
        """Open a connection with `attempt`, which takes the rule to apply. An override can make several attempts."""
        return attempt(self)

    def reading_ahead(self) -> AbstractContextManager[object]:
        """Return a context in which new certificates are looked up in advance, so that connections do not wait."""
        return nullcontext()


@dataclass(frozen=True)
class AnyCertificate(Trust):
    """Accepts every peer. It is for a route that has only one possible end, such as a port forward to a pod."""

    def check(self, peer: Peer) -> None:
        pass


class NoCertificate(Trust):
    """Accepts no peer. A connection raises `UnknownCertificate`, and so reads the certificate without a login."""

    def check(self, peer: Peer) -> None:
        raise UnknownCertificate(peer)


class NotedCertificate(Trust):
    """Accepts every peer like `AnyCertificate`, and keeps the last one."""

    peer: Peer | None = None

    def check(self, peer: Peer) -> None:
        self.peer = peer


def rejection(message: str, errno: int = NOT_VERIFIED) -> Exception:
    """Log and return the driver's error for a peer whose identity is not established."""
    _log_once(message)
    return InterfaceError(message, errno=errno)


@functools.cache
def _log_once(message: str) -> None:
    """Polling loops and test clients retry after any failed connection, which would otherwise hide the cause."""
    log("certificate-rejected", message=message)


@functools.cache
def tls_context() -> ssl.SSLContext:
    """Return the shared TLS context that does not verify certificates itself."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context


@functools.cache
def verifying_context(authority: str, check_hostname: bool = False) -> ssl.SSLContext:
    """Return the shared TLS context that trusts these PEM certificates and none of the system's."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = check_hostname
    # Accept an intermediate CA as the trust anchor, because the cluster's CA is not necessarily a root CA.
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    context.load_verify_locations(cadata=authority)
    return context


def read_authority(text: str) -> str:
    """Return a bundle of CA certificates in the form that `verifying_context` takes. Raise ValueError if it is none."""
    # The comments of a bundle can have non-ASCII characters, which the `ssl` module rejects.
    authority = text.encode("ascii", "ignore").decode()
    try:
        verifying_context(authority)
    except ssl.SSLError as error:
        raise ValueError("not a PEM certificate") from error
    return authority
