"""A relay in front of the local gateway, which answers as Argo Events does."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from contextlib import contextmanager

from tests.help.http_server import Quiet, serving
from tests.help.local.gateway import call


@contextmanager
def argo_relay(gateway_port: int, delay: float = 0.0) -> Iterator[int]:
    """Yield the port of a webhook that answers every request with 200 "success".

    Args:
        delay: Seconds until the gateway gets a request, and so until its run or its dead letter appears.
    """
    deliveries: list[threading.Timer] = []

    class Relay(Quiet):
        def do_POST(self) -> None:
            body = self.rfile.read(int(self.headers["Content-Length"]))
            options = {"token": None, **self.headers}
            deliveries.append(delivery := threading.Timer(delay, call, (gateway_port, self.path, body), options))
            delivery.start()
            self.send_response(200)
            self.end_headers()
            self.wfile.write(b"success")

    try:
        with serving(Relay) as port:
            yield port
    finally:
        for delivery in deliveries:
            delivery.join()
