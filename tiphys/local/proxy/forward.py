"""TCP connection forwarding with support for backpressure, half-close and resets."""

import asyncio
import logging
import random
import socket
import struct
from collections.abc import Callable, Sequence
from typing import cast

from tiphys.local.proxy.routes import Address

log = logging.getLogger(__name__)

_RESET = struct.pack("ii", 1, 0)
"""SO_LINGER value with a zero timeout, which makes closing a socket send RST instead of FIN."""
_BUFFER = 64 * 1024


class Side(asyncio.BufferedProtocol):
    """One side of a forwarded connection. Everything that it receives is written to its peer.

    A buffered protocol lets large transfers reuse one buffer instead of allocating an object for each read.

    Up to one buffer of data is stored if it arrives before the peer is connected.
    """

    def __init__(self) -> None:
        self.peer: Side | None = None
        self.transport: asyncio.Transport | None = None
        self._buffer = memoryview(bytearray(_BUFFER))
        self._pending = b""
        self._eof = False

    def join(self, peer: Side) -> None:
        """Pair this side with `peer` and forward any data that either side has already received."""
        self.peer, peer.peer = peer, self
        sides = (self, peer)
        # Forward all pending data before forwarding any EOF, because the second EOF closes the connection.
        for side in sides:
            side._forward_pending()
        for side in sides:
            if side._eof and side.transport and not side.eof_received():
                side.transport.close()

    def _forward_pending(self) -> None:
        if self.transport is None or self.peer is None or self.peer.transport is None:
            return
        if not self._eof:
            self.transport.resume_reading()
        if self._pending:
            # Write the pending data only after calling `resume_reading`.
            # The write may pause reading to apply backpressure, and `resume_reading` would undo that pause.
            self.peer.transport.write(self._pending)
            self._pending = b""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Store the transport and disable Nagle's algorithm."""
        self.transport = cast(asyncio.Transport, transport)
        connection = self.transport.get_extra_info("socket")
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    def get_buffer(self, sizehint: int) -> memoryview:
        return self._buffer

    def buffer_updated(self, nbytes: int) -> None:
        """Forward the received data, or hold it if the peer is not connected yet."""
        if self.peer and self.peer.transport:
            # Copy the data, because the transport keeps a reference to whatever it cannot send immediately.
            self.peer.transport.write(bytes(self._buffer[:nbytes]))
        elif self.transport:
            self._pending += bytes(self._buffer[:nbytes])
            self.transport.pause_reading()

    def eof_received(self) -> bool:
        """Forward the EOF and keep the other direction open."""
        self._eof = True
        if self.peer and self.peer.transport and not self.peer.transport.is_closing():
            self.peer.transport.write_eof()
            if self.peer._eof:
                # Both sides have sent EOF. asyncio closes this side, and `connection_lost` then closes the peer.
                return False
        return True

    def pause_writing(self) -> None:
        """Stop reading from the peer while this side's write buffer is full."""
        if self.peer and self.peer.transport and not self.peer.transport.is_closing():
            self.peer.transport.pause_reading()

    def resume_writing(self) -> None:
        if self.peer and self.peer.transport and not self.peer.transport.is_closing():
            self.peer.transport.resume_reading()

    def connection_lost(self, exc: Exception | None) -> None:
        """Close the peer connection if this connection ended with EOF. Otherwise, send the peer a TCP reset."""
        if self.peer and self.peer.transport:
            if exc is None and self._eof:
                self.peer.transport.close()
            else:
                self.peer.reset()

    def reset(self) -> None:
        """Abort this side's connection with a TCP reset."""
        if self.transport is None or self.transport.is_closing():
            return
        connection = self.transport.get_extra_info("socket")
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _RESET)
        self.transport.abort()


class Listener:
    """Listens on one Service address and distributes new connections randomly among its targets.

    Without targets, it stops listening so that connections are refused immediately, as with kube-proxy. Established
    connections stay open when their target leaves the Service.
    """

    def __init__(self, address: Address, choose: Callable[[Sequence[Address]], Address] = random.choice):
        self.address = address
        self._choose = choose
        self._targets: tuple[Address, ...] = ()
        self._server: asyncio.Server | None = None
        self._connecting: set[asyncio.Task[None]] = set()

    async def set_targets(self, targets: tuple[Address, ...]) -> None:
        """Replace the pod addresses that connections are forwarded to. If there are none, stop listening.

        Raises:
            OSError: The address cannot be bound.
        """
        self._targets = targets
        if targets and self._server is None:
            loop = asyncio.get_running_loop()
            self._server = await loop.create_server(
                self._accept, *self.address, backlog=1024, reuse_address=True, start_serving=True
            )
        elif not targets and self._server is not None:
            self._server.close()
            self._server = None

    def close(self) -> None:
        """Stop listening without closing established connections."""
        self._targets = ()
        if self._server:
            self._server.close()
            self._server = None

    def _accept(self) -> Side:
        client = _Accepted(self)
        return client

    def connect(self, client: Side) -> None:
        task = asyncio.create_task(self._connect(client))
        self._connecting.add(task)
        task.add_done_callback(self._connecting.discard)

    async def _connect(self, client: Side) -> None:
        if not self._targets:
            client.reset()
            return
        target = self._choose(self._targets)
        try:
            _, side = await asyncio.get_running_loop().create_connection(Side, *target)
        except OSError:
            # Do not try another target, so that clients see the same failures as with kube-proxy on a real cluster.
            client.reset()
            return
        if client.transport is None or client.transport.is_closing():
            side.reset()
            return
        client.join(side)


class _Accepted(Side):
    """The client side of a forwarded connection."""

    def __init__(self, listener: Listener):
        super().__init__()
        self._listener = listener

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Start connecting to a target pod as soon as the client's connection is accepted."""
        super().connection_made(transport)
        self._listener.connect(self)
