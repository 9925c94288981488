"""Forwards one local connection to a pod through the Kubernetes API.

The official client opens the WebSocket. Its own relay is not used, because it buffers without a limit if the pod sends
faster than the caller reads.
"""

from __future__ import annotations

import select
import socket
import ssl
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Any

from websocket import ABNF, WebSocketException

from tiphys.clients.cluster import Cluster

LOOPBACK = "127.0.0.1"
_DATA = b"\0"
"""The first byte of a message that contains data. A message that starts with 1 contains an error."""


@contextmanager
def forward(api: Cluster, pod: str, port: int) -> Iterator[int]:
    """Yield a port on `LOOPBACK`. The first connection to it is forwarded to `port` of the pod."""
    with socket.create_server((LOOPBACK, 0)) as listener:
        websocket = api.open_port_forward(pod, port)
        threading.Thread(target=_relay, args=(listener, websocket), daemon=True).start()
        yield listener.getsockname()[1]


def _relay(listener: socket.socket, websocket: Any) -> None:
    """Copy data in both directions. The local client sees any failure as a closed connection."""
    remote, started = websocket.sock, False
    with suppress(OSError, WebSocketException), remote, listener.accept()[0] as local:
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
