"""A temporary HTTP server for tests."""

import ssl
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


class Quiet(BaseHTTPRequestHandler):
    """A base class for request handlers that do not log."""

    def log_message(self, format: str, *args: object) -> None:
        """Suppress the access log."""


class _Server(ThreadingHTTPServer):
    # With the default of 5, a burst of connections makes some clients wait a second.
    request_queue_size = 128


@contextmanager
def serving(handler: type[BaseHTTPRequestHandler], tls: ssl.SSLContext | None = None) -> Iterator[int]:
    """Run an HTTP server on 127.0.0.1 for the duration of the block, and yield its port."""
    with _Server(("127.0.0.1", 0), handler) as server:
        if tls:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        thread = threading.Thread(target=server.serve_forever, args=(0.05,))
        thread.start()
        try:
            yield server.server_port
        finally:
            server.shutdown()
            thread.join()
