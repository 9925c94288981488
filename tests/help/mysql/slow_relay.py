"""A TCP relay that delays each request to a MySQL server, as the network between two zones does."""

import socket
import socketserver
import threading
import time
from contextlib import contextmanager, suppress


class _Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    request_queue_size = 64


def _forward(source, target, seconds):
    with suppress(OSError):
        target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while data := source.recv(1 << 16):
            time.sleep(seconds)
            target.sendall(data)
        target.shutdown(socket.SHUT_WR)


@contextmanager
def slow_relay(address, seconds, listen=("127.0.0.1", 0)):
    """Yield the address and port of a relay to port 3306 of `address`."""

    class Handler(socketserver.BaseRequestHandler):
        def handle(self):
            with socket.create_connection((address, 3306)) as server:
                responses = threading.Thread(target=_forward, args=(server, self.request, 0))
                responses.start()
                _forward(self.request, server, seconds)
                responses.join()

    with _Server(listen, Handler) as relay:
        threading.Thread(target=relay.serve_forever, args=[0.05]).start()
        try:
            yield relay.server_address
        finally:
            relay.shutdown()
