"""Tests a peer that resets the connection before the TLS handshake, as a Router does while the primary changes."""

import socket
import ssl
import struct

import pytest
from mysql.connector import InterfaceError, errorcode

from steps.clients.mysql import driver
from steps.clients.mysql.tls import NoCertificate


def test_reset_before_the_handshake_is_a_lost_connection():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        host, port = listener.getsockname()
        client = driver._Socket(NoCertificate(), is_router=True, host=host, port=port)
        client.open_connection()
        with listener.accept()[0] as router:
            router.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    with pytest.raises(ConnectionResetError):
        client.sock.recv(1)
    with pytest.raises(InterfaceError) as raised:
        client.switch_to_ssl(ssl.create_default_context(), host)
    client.close_connection()
    assert raised.value.errno == errorcode.CR_SERVER_LOST_EXTENDED
