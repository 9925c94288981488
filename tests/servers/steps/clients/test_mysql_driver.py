"""Tests of the MySQL driver's subclass against a real server."""

import socket

import mysql.connector
import pytest

from steps.backups.dump_format.result_set import read_blocks
from steps.backups.dump_format.row_parser import PLAIN
from steps.clients.mysql.connection import SERVER_PORT, connect, query, session
from tests.help.mysql.group import ROOT
from tests.help.mysql.login import login_as
from tests.help.mysql.sessions import assert_longest_attributes_arrive
from tests.help.waiting import eventually


def test_login_works_with_the_longest_names_of_a_pod_and_a_workflow(server, monkeypatch):
    assert_longest_attributes_arrive(server.address, SERVER_PORT, monkeypatch)


def test_every_unknown_account_is_denied_access(server):
    """The server picks an authentication plugin for each unknown account. MySQL 8.4 may pick a disabled one."""
    for number in range(30):
        with pytest.raises(mysql.connector.Error, match=f"Access denied for user 'unknown{number}'") as caught:
            connect(server.address, SERVER_PORT, login_as(f"unknown{number}", "password"))
        assert caught.value.errno == 1045


def test_shutdown_closes_a_socket_that_the_server_has_reset(server):
    connection = connect(server.address, SERVER_PORT, ROOT)
    own = connection._socket.sock
    with session(server.address, SERVER_PORT, ROOT) as other:
        query(other, f"KILL {connection.connection_id}")

    def is_reset():
        try:
            socket.socket.send(own, b"more")
        except ConnectionError:
            return True
        return False

    eventually(is_reset)
    connection.shutdown()
    assert own.fileno() == -1


def test_packets_arrive_whole_wherever_a_tls_record_ends(server):
    with session(server.address, SERVER_PORT, ROOT) as connection:
        for size in (0, *range(16_320, 16_390), 40_000):
            sql = f"SELECT REPEAT('a', {size}) AS x UNION ALL SELECT 'end'"
            assert query(connection, sql) == [("a" * size,), ("end",)]
            lines = b"".join(bytes(block.data) for block in read_blocks(connection, sql, [PLAIN]))
            assert lines == b"a" * size + b"\nend\n"
