"""A server that acts as the donor for ``CLONE INSTANCE`` and sends a stored physical backup.

Clients must use TLS and the donor's password. A recipient reports its own progress when it reconnects, so a new donor
with the same address and password can continue an interrupted clone.
"""

import secrets
import socket
import ssl
import struct
import threading
from collections.abc import Collection, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from ipaddress import IPv4Network, IPv6Network, ip_address
from socketserver import ThreadingTCPServer

from steps.backups.binlogs.replay import source_server
from steps.backups.physical import protocol
from steps.backups.physical.playback import Playback
from steps.backups.physical.protocol import CloneError, Link, Locator, Request, Response, Stage
from steps.backups.physical.stored import PARAMETERS, PhysicalBackup
from steps.clients.mysql.connection import Credentials
from steps.clients.mysql.server_session import (
    COM_QUERY,
    COM_QUIT,
    LOGIN_SECONDS,
    OK_PACKET,
    ServerSession,
    error_packet,
    result_set,
    tls_context,
)
from steps.core.errors import StepError, Temporary
from steps.core.log import log

PORT = source_server.PORT
IDLE_SECONDS = 3600.0
"""Idle timeout for a recipient, which may be silent while it drops its old data or flushes the new files."""

Networks = Collection[IPv4Network | IPv6Network]

_HOST_NOT_ALLOWED, _INTERNAL_ERROR = 1130, 1815
_PLUGIN_COLUMNS = ("Name", "Status", "Type", "Library", "License")


@dataclass
class Offer:
    """A backup that is served to the recipients that log in with `credentials`, and their clones by ID."""

    backup: PhysicalBackup
    credentials: Credentials
    playbacks: dict[int, Playback] = field(default_factory=dict)


class Donor(ThreadingTCPServer):
    """A running donor. Create it with `serve`.

    Attributes:
        credentials: The account that recipients must use.
        total: Uncompressed size of the data, in bytes.
        completed: Number of recipients that have received the whole backup. A recipient restarts after its clone.
        failure: The error that occurred while reading the backup, such as `DamagedObject`, or `Temporary` if S3 is
            unavailable. A `Temporary` error is cleared when the recipient reconnects.
        recipient_error: The MySQL error number with which a recipient last gave up, or 0.
        allowed: The networks from which clients may connect, or None for any address. It may be replaced at any time.
        refused: The addresses that were refused because of `allowed`.
        offers: The donor's own offer, to which `playbacks`, `sent` and `stage` refer, and any that the caller adds.
    """

    daemon_threads = allow_reuse_address = True
    request_queue_size = 64

    def __init__(
        self, backup: PhysicalBackup, host: str, port: int, credentials: Credentials, allowed: Networks | None
    ) -> None:
        self.allowed, self.refused = allowed, set[str]()
        self.backup, self.credentials, self.total = backup, credentials, backup.data_bytes
        self.parameters = [bytes(item) for frame in backup.frames(PARAMETERS) for item in protocol.payloads(frame)]
        self.version, self.tls = backup.recording.settings["version"], tls_context()
        self.completed = self.recipient_error = 0
        self.failure: Exception | None = None
        self.playbacks: dict[int, Playback] = {}
        self.offers = [Offer(backup, credentials, self.playbacks)]
        self.links: set[Link] = set()
        self.lock = threading.Lock()
        self.is_closed = False
        self.address_family = socket.AF_INET6 if ":" in host else socket.AF_INET
        super().__init__((host, port), _Session)
        self.host, self.port = host, int(self.server_address[1])

    @property
    def sent(self) -> int:
        """The number of bytes, out of `total`, that have been sent to the most recent recipient."""
        return next((playback.sent for playback in reversed(self.playbacks.copy().values())), 0)

    @property
    def stage(self) -> str:
        """The most recent recipient's stage, such as FILE_COPY or DONE. It is empty until a clone starts."""
        return next((Stage(playback.stage).name for playback in reversed(self.playbacks.copy().values())), "")

    def check(self) -> None:
        """Raise the error that occurred while reading the backup, if there was one."""
        if failure := self.failure:
            raise failure

    def admits(self, address: str) -> bool:
        """Return whether a client may connect from an address. Log the first refusal of each address."""
        if (allowed := self.allowed) is None or any(ip_address(address) in network for network in allowed):
            return True
        if address not in self.refused:
            self.refused.add(address)
            log("clone-client-refused", address=address, allowed=sorted(map(str, allowed)))
        return False

    def start_playback(self, position: Locator, offer: Offer | None = None) -> Playback:
        offer = offer or self.offers[0]
        with self.lock:
            if previous := offer.playbacks.pop(position.clone, None):
                previous.cancel()
            playback = offer.playbacks[position.clone] = Playback(offer.backup, position)
            return playback

    def disconnect(self) -> None:
        """End all clone connections, as a network failure would."""
        for offer in self.offers:
            for playback in offer.playbacks.copy().values():
                playback.cancel()
        for link in self.links.copy():
            link.interrupt()


@contextmanager
def serve(
    backup: PhysicalBackup,
    host: str,
    port: int = PORT,
    credentials: Credentials | None = None,
    allowed: Networks | None = None,
) -> Iterator[Donor]:
    """Serve a backup on a local address for the duration of the `with` block.

    The caller should hold a lease on the backup, so that it is not pruned in the meantime.

    Args:
        port: The port, or 0 for any free one.
        credentials: To resume an interrupted clone, the credentials of the donor that started it. By default, a new
            password is generated, which is valid only for this donor.

    Raises:
        DamagedObject: An object is missing or has the wrong size.
        OSError: The address is not available.
    """
    backup.check_listing()
    with Donor(backup, host, port, credentials or Credentials("root", secrets.token_hex(16)), allowed) as donor:
        threading.Thread(target=donor.serve_forever, args=(0.02,), name="clone donor", daemon=True).start()
        try:
            yield donor
        finally:
            donor.is_closed = True
            donor.shutdown()
            donor.disconnect()


class _Session(ServerSession):
    """A client's connection to the donor."""

    server: Donor

    def handle(self) -> None:
        # Ignore connection errors, because the recipient either reconnects or reports the error itself.
        with suppress(OSError, CloneError):
            if not self.server.admits(address := self.client_address[0]):
                return self.send(error_packet(_HOST_NOT_ALLOWED, f"Host '{address}' may not clone this backup"))
            offers = self.server.offers
            if not self.log_in(self.server.version, self.server.tls, *(offer.credentials for offer in offers)):
                return self.send(error_packet(1045, "Access denied"))
            self._offer = next(offer for offer in offers if offer.credentials is self.account)
            self.request.settimeout(IDLE_SECONDS)
            while (command := self.receive()) and command[0] != COM_QUIT and not self.server.is_closed:
                if command[0] == protocol.COM_CLONE:
                    self.send(OK_PACKET)
                    self._clone()
                    self.sequence = 1
                is_plugins = command[0] == COM_QUERY and command[1:].lower().startswith(b"show plugins")
                self.send(*(self._plugins() if is_plugins else [OK_PACKET]))

    def _plugins(self) -> list[bytes]:
        """Return the result set of SHOW PLUGINS, which Oracle's operator runs to check a donor."""
        plugins = self.server.backup.recording.plugins.items()
        return result_set(_PLUGIN_COLUMNS, [(name, "ACTIVE", "", library or None, "GPL") for name, library in plugins])

    def _clone(self) -> None:
        assert isinstance(self.request, ssl.SSLSocket)
        link = Link(self.request)
        self._playback: Playback | None = None
        self.server.links.add(link)
        try:
            while (request := link.receive())[0] != Request.EXIT:
                self._dispatch(link, request[0], request[1:])
                link.send(bytes([Response.COMPLETE]))
            # Stop sending the backup, or the recipient's other connections would keep waiting for this closed one.
            if self._playback:
                self._playback.cancel()
            link.send(bytes([Response.COMPLETE]))
        except Exception as error:
            if not isinstance(error, OSError | CloneError):
                self.server.failure = error
            # Report a permanent error to the recipient, because merely closing the connection would make it retry.
            cause = error if isinstance(error, CloneError) else self.server.failure
            if self._playback:
                self._playback.cancel()
            if cause and not isinstance(cause, Temporary):
                link.send(struct.pack("<BI", Response.ERROR, _INTERNAL_ERROR) + str(cause).encode()[:400])
                self._end_politely(link)
            raise ConnectionResetError from error
        finally:
            self.server.links.discard(link)

    def _end_politely(self, link: Link) -> None:
        """Wait for the recipient's EXIT request. Closing the connection sooner could discard the error sent to it."""
        self.request.settimeout(LOGIN_SECONDS)
        while link.receive()[0] != Request.EXIT:
            link.send(bytes([Response.COMPLETE]))
        link.send(bytes([Response.COMPLETE]))

    def _dispatch(self, link: Link, request: int, body: bytes) -> None:
        donor = self.server
        if request in (Request.INIT, Request.REINIT, Request.ATTACH):
            self._begin(link, request, body)
        elif request == Request.EXECUTE and self._playback:
            self._playback.play(link, self._task, self._stage)
            if self._task == 0:
                with donor.lock:
                    donor.completed += 1
            self._playback = None
        elif request == Request.ACK:
            playback = self._find(Locator.parse(body[4:]))
            if number := int.from_bytes(body[:4], "little"):
                donor.recipient_error = number
                # Answer with an error. If the connections were closed instead, the recipient would replace its own
                # error with a network error, and resume the clone.
                playback.cancel(CloneError(number, "The recipient has failed"))
            else:
                state = body[13 + int.from_bytes(body[5:9], "little") :]
                playback.acknowledge(protocol.State.parse(bytes(3) + state).stage)
        else:
            raise CloneError(_INTERNAL_ERROR, f"Request {request} is not expected")

    def _find(self, position: Locator) -> Playback:
        if playback := self._offer.playbacks.get(position.clone):
            return playback
        raise ConnectionResetError("the clone belongs to an earlier donor")

    def _begin(self, link: Link, request: int, body: bytes) -> None:
        donor = self.server
        version = min(donor.backup.recording.protocol, int.from_bytes(body[:4], "little"))
        try:
            position = Locator(secrets.randbits(63), Stage.INIT) if request == Request.INIT else Locator.parse(body[8:])
        except StepError as error:
            raise CloneError(_INTERNAL_ERROR, "The recipient's descriptor format is not supported") from error
        if request == Request.ATTACH:
            playback = self._find(position)
            if not (joined := playback.attach()):
                raise CloneError(_INTERNAL_ERROR, "The clone is over")
            self._playback, (self._task, self._stage) = playback, joined
        else:
            if isinstance(donor.failure, Temporary):
                donor.failure = None
            self._playback, self._task, self._stage = donor.start_playback(position, self._offer), 0, position.stage
            if request == Request.INIT:
                link.send(*(item for item in donor.parameters if item[0] != Response.SETTING_V3 or version >= 0x0103))
            else:
                log("clone-resumed", stage=Stage(position.stage).name, chunks=position.finished_chunks().bit_count())
        link.send(struct.pack("<BI", Response.LOCATORS, version) + Locator(position.clone, self._stage).encode())
