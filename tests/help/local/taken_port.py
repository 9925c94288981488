"""A port that is in use on all addresses."""

import socket
from collections.abc import Iterator
from contextlib import contextmanager


@contextmanager
def taken_port() -> Iterator[int]:
    """Listen on an ephemeral port on 0.0.0.0 and yield the port. The standard ports stay free for other tests."""
    with socket.create_server(("0.0.0.0", 0)) as server:
        yield server.getsockname()[1]
