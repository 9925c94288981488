"""Tests that the loss of one TLS connection leaves the other connections of the thread usable."""

import socket
import ssl
from contextlib import ExitStack

import pytest

import steps.clients  # noqa: F401
from steps.core.threads import start_daemon
from tests.help.certificates import Authority


@pytest.fixture
def connect(tmp_path):
    """A function that returns the client's and the server's end of a new connection."""
    authority = Authority(tmp_path)
    client_context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    client_context.load_verify_locations(authority.file)
    server_context = authority.server_context("localhost")
    with ExitStack() as stack:

        def both_ends():
            client, server = socket.socketpair()
            accepted = start_daemon(lambda: server_context.wrap_socket(server, server_side=True))
            client = stack.enter_context(client_context.wrap_socket(client, server_hostname="localhost"))
            return client, stack.enter_context(accepted.result(60))

        yield both_ends


@pytest.mark.parametrize("method", ["sendall", "write"])
def test_broken_pipe_is_not_raised_again_on_another_connection(connect, method):
    (healthy, healthy_server), (broken, lost_server) = connect(), connect()
    # The first read receives the session tickets, which would clear the error queue.
    healthy_server.sendall(b"hello")
    assert healthy.recv(5) == b"hello"
    lost_server.close()
    with pytest.raises(OSError):
        getattr(broken, method)(b"request")
    healthy.setblocking(False)
    with pytest.raises(ssl.SSLWantReadError):
        healthy.recv(5)
    healthy_server.sendall(b"reply")
    assert healthy.recv(5) == b"reply"
