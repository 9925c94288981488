"""A proxy that adds a delay to each HTTP request, for programs whose client cannot be changed."""

import socket
import socketserver
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress

_METHODS = (b"GET /", b"PUT /", b"HEAD /", b"POST /", b"DELETE /")
_CONTINUE = b"HTTP/1.1 100 "
"""A client that waits for this response before it sends a body needs a second round trip."""


def _relay(source: socket.socket, target: socket.socket, seconds: float) -> None:
    with suppress(OSError):
        target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while data := source.recv(1 << 18):
            if data.startswith((*_METHODS, _CONTINUE)):
                time.sleep(seconds)
            target.sendall(data)
        target.shutdown(socket.SHUT_WR)


@contextmanager
def slow_proxy(address: tuple[str, int], seconds: float) -> Iterator[str]:
    """Yield the proxy's URL."""

    class Handler(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            with socket.create_connection(address) as server:
                threading.Thread(target=_relay, args=(self.request, server, seconds), daemon=True).start()
                _relay(server, self.request, seconds)

    class Proxy(socketserver.ThreadingTCPServer):
        daemon_threads = True
        request_queue_size = 256

    with Proxy(("127.0.0.1", 0), Handler) as proxy:
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{proxy.server_address[1]}"
        finally:
            proxy.shutdown()
