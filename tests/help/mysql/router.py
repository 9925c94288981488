"""A minimal stand-in for MySQL Router that forwards each new connection to a writable server.

It runs as a separate process (``python router_help.py ADDRESS SERVER...``) so that it does not share the GIL with its
clients.
"""

import socket
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress

import mysql.connector

from steps.clients.mysql.connection import ROUTER_RW_PORT, SERVER_PORT, close, connect, query
from tests.help import PROJECT
from tests.help.mysql.group import ROOT
from tests.help.waiting import eventually


@contextmanager
def router(address: str, servers: list[str]) -> Iterator[None]:
    """Listen on the Router's read-write port at `address`, and forward to `servers`."""
    process = subprocess.Popen([sys.executable, "-m", __name__, address, *servers], cwd=PROJECT)
    try:
        eventually(lambda: listens(address))
        yield
    finally:
        process.kill()
        process.wait(60)


def listens(address: str) -> bool:
    with suppress(OSError), socket.create_connection((address, ROUTER_RW_PORT), 1):
        return True
    return False


def _serve(listener: socket.socket, servers: list[str]) -> None:
    while True:
        client, _ = listener.accept()
        threading.Thread(target=_forward, args=(client, servers), daemon=True).start()


def _forward(client: socket.socket, servers: list[str]) -> None:
    with client, suppress(OSError):
        target = next(filter(_is_writable, servers), None)
        if target is None:
            return
        with socket.create_connection((target, SERVER_PORT), 5) as upstream:
            back = threading.Thread(target=_copy, args=(upstream, client), daemon=True)
            back.start()
            _copy(client, upstream)
            back.join(5)


def _copy(source: socket.socket, target: socket.socket) -> None:
    with suppress(OSError):
        while data := source.recv(65536):
            target.sendall(data)
    for end in (source, target):
        with suppress(OSError):
            end.shutdown(socket.SHUT_RDWR)


def _is_writable(server: str) -> bool:
    try:
        connection = connect(server, SERVER_PORT, ROOT, timeout=1.0, read_timeout=1.0)
        try:
            return bool(query(connection, "SELECT @@global.super_read_only")[0][0] == 0)
        finally:
            close(connection)
    except mysql.connector.Error:
        return False


if __name__ == "__main__":
    with socket.create_server((sys.argv[1], ROUTER_RW_PORT)) as listening:
        _serve(listening, sys.argv[2:])
