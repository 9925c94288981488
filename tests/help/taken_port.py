"""A port that another program holds on all addresses."""

import socket
from collections.abc import Iterator
from contextlib import contextmanager


@contextmanager
def taken_port() -> Iterator[int]:
    """Listen on 0.0.0.0 and yield the port: never a standard one, which tests beside this one need."""
    with socket.create_server(("0.0.0.0", 0)) as server:
        yield server.getsockname()[1]
