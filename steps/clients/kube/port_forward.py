"""Forwards local connections to a pod through the Kubernetes API.

The official client opens the WebSocket. Its own relay is not used, because it buffers without a limit if the pod sends
faster than the caller reads.
"""

import select
import socket
import ssl
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Any, Protocol

lazy from websocket import ABNF, WebSocketException

LOOPBACK = "127.0.0.1"
_DATA = b"\0"
"""The first byte of a message that contains data. A message that starts with 1 contains an error."""
PROTOCOL = "v4.channel.k8s.io"


class Forwarder(Protocol):
    def open_port_forward(self, pod: str, port: int) -> Any:
        """Return a WebSocket to a port of a pod, or raise the client's error."""


@contextmanager
def forward(api: Forwarder, pod: str, port: int) -> Iterator[int]:
    """Yield a port on `LOOPBACK`. Each connection to it is forwarded to `port` of the pod."""

    def accept(listener: socket.socket, websocket: Any) -> None:
        with suppress(Exception), listener:  # The local client sees any failure as a closed connection.
            while True:
                local = listener.accept()[0]
                arguments = (local, websocket or api.open_port_forward(pod, port))
                threading.Thread(target=_relay, args=arguments, daemon=True).start()
                websocket = None
        if websocket:
            websocket.shutdown()

    with socket.create_server((LOOPBACK, 0)) as listener:
        websocket = api.open_port_forward(pod, port)
        threading.Thread(target=accept, args=(listener, websocket), daemon=True).start()
        try:
            yield listener.getsockname()[1]
        finally:
            with suppress(OSError):  # On Linux, closing a socket does not interrupt `accept`.
                listener.shutdown(socket.SHUT_RDWR)


def _relay(local: socket.socket, websocket: Any) -> None:
    """Copy data in both directions, until either side closes or fails."""
    remote, started = websocket.sock, False
    with suppress(OSError, WebSocketException), remote, local:
        local.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while True:
            is_buffered = isinstance(remote, ssl.SSLSocket) and remote.pending()
            if local in ([] if is_buffered else select.select([local, remote], [], [])[0]):
                if not (data := local.recv(1 << 16)):
                    websocket.send_close()
                    return
                websocket.send_binary(_DATA + data)
                continue
            opcode, message = websocket.recv_data(control_frame=True)
            if opcode == ABNF.OPCODE_CLOSE:
                return
            if opcode == ABNF.OPCODE_BINARY and message[:1] == _DATA:
                # The first message of each channel contains only the port number.
                local.sendall(message[1:] if started else b"")
                started = True
