"""A relay in front of the local gateway, which answers as Argo Events does."""

import http.client
import threading
from collections.abc import Iterator
from contextlib import closing, contextmanager

from tests.help.http_server import Quiet, serving


@contextmanager
def argo_relay(gateway_port: int, delay: float = 0.0) -> Iterator[int]:
    """Yield the port of a webhook that answers every request with 200 "success".

    Args:
        delay: Seconds until the gateway gets a request, and so until its run or its dead letter appears.
    """
    deliveries: list[threading.Timer] = []

    def forward(path: str, body: bytes, headers: dict[str, str]) -> None:
        with closing(http.client.HTTPConnection("127.0.0.1", gateway_port, timeout=60)) as connection:
            connection.request("POST", path, body, headers)
            connection.getresponse().read()

    class Relay(Quiet):
        def do_POST(self) -> None:
            body = self.rfile.read(int(self.headers["Content-Length"]))
            deliveries.append(delivery := threading.Timer(delay, forward, (self.path, body, dict(self.headers))))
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
