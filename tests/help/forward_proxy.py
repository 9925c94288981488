"""An HTTP proxy that sends every request to its port on 127.0.0.1, whatever its host."""

import select
import socket
from contextlib import contextmanager, suppress
from urllib.parse import urlsplit

from tests.help.http_server import Quiet, serving


@contextmanager
def forward_proxy(authorization=None):
    """Yield the port, and a list with the target and the Proxy-Authorization of each request.

    With `authorization`, a request that lacks that header gets the status 407.
    """
    seen = []

    class Handler(Quiet):
        rbufsize = 0  # The body must stay in the socket.

        def forward(self):
            target = urlsplit(f"//{self.path}" if self.command == "CONNECT" else self.path)
            seen.append((target.netloc, self.headers["Proxy-Authorization"]))
            if authorization not in (None, self.headers["Proxy-Authorization"]):
                return self.send_error(407)
            with socket.create_connection(("127.0.0.1", target.port)) as upstream:
                if self.command == "CONNECT":
                    self.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n")
                else:
                    path = target._replace(scheme="", netloc="").geturl()
                    lines = [f"{self.command} {path} HTTP/1.1", *map(": ".join, self.headers.items()), "", ""]
                    upstream.sendall("\r\n".join(lines).encode("latin-1"))
                _relay(self.connection, upstream)

        do_CONNECT = do_GET = do_HEAD = do_POST = do_PUT = do_DELETE = forward

    with serving(Handler) as port:
        yield port, seen


def _relay(first, second):
    other = {first: second, second: first}
    with suppress(OSError):
        while readable := select.select(list(other), [], [], 60)[0]:
            if not (data := readable[0].recv(65536)):
                return
            other[readable[0]].sendall(data)
