"""Sessions of an ordinary account that hold a transaction or a lock, or that wait for one."""

from concurrent.futures import wait
from contextlib import closing, contextmanager, suppress
from dataclasses import replace
from itertools import groupby

import mysql.connector

from steps.clients.mysql.connection import POD_ATTRIBUTE, WORKFLOW_ATTRIBUTE, query, session
from steps.core import own_pod
from steps.core.threads import start_daemon
from tests.help.application.connection import Connection
from tests.help.mysql.group import ROOT
from tests.help.waiting import eventually

PASSWORD = "Only-for-tests-1"
USERS = ("app", "mysqlrouter")
AS_STEP = {"user": ROOT.user, "password": ROOT.password, "conn_attrs": {WORKFLOW_ATTRIBUTE: "backup-1"}}
"""The arguments of `Sessions.hold` for a session of a step."""


def assert_longest_attributes_arrive(address, port, monkeypatch):
    monkeypatch.setattr("socket.gethostname", lambda: "p" * 64)
    monkeypatch.setenv("TIPHYS_WORKFLOW", "w" * 63)
    for variable in own_pod.VARIABLES.values():
        monkeypatch.setenv(variable, "u" * 36)
    sql = "SELECT attr_name, attr_value FROM performance_schema.session_connect_attrs"
    with session(address, port, replace(ROOT, cluster_uid="c" * 36)) as connection:
        attributes = dict(query(connection, f"{sql} WHERE processlist_id = CONNECTION_ID()"))
    assert (attributes["_source_host"], attributes[WORKFLOW_ATTRIBUTE]) == ("p" * 64, "w" * 63)
    assert attributes[POD_ATTRIBUTE] == f"{'u' * 36}/{'c' * 36}"


class Sessions:
    def __init__(self):
        self._open = []
        self._running = []

    def hold(self, server, *statements, user="app", password=PASSWORD, **options):
        """Run statements in the schema `busy`, and return the connection, which stays open."""
        login = {"user": user, "password": password, "database": "busy"}
        connection = Connection(host=server.address, autocommit=True, **login, **options)
        self._open.append((server, connection))
        for statement in statements:
            query(connection, statement)
        return connection

    def start(self, server, statement):
        """Start a statement that does not return at once. Return its session's ID and its future."""
        connection = self.hold(server)
        result = start_daemon(lambda: query(connection, statement))
        self._running.append(result)
        running = "SELECT 1 FROM performance_schema.processlist WHERE id = %s AND info = %s"
        with closing(server.connect()) as root:
            eventually(lambda: query(root, running, [connection.connection_id, statement]))
        return connection.connection_id, result

    def end(self):
        for server, opened in groupby(reversed(self._open), key=lambda pair: pair[0]):
            with closing(server.connect()) as root:
                for _, connection in opened:
                    with suppress(mysql.connector.Error):
                        query(root, f"KILL {connection.connection_id}")
        # A thread that reads from a closed socket could take data from the next one with the same descriptor.
        wait(self._running, 120)
        for _, connection in self._open:
            connection._socket.close_connection()  # The driver's `close` leaks a socket that the server has closed.
        self._open.clear()


@contextmanager
def busy_schema(primary, members=()):
    """Create the tables `stock`, with one row, and `orders`. Yield a `Sessions`, and end its sessions afterwards."""
    with closing(primary.connect()) as root:
        query(root, "DROP SCHEMA IF EXISTS busy")
        query(root, "CREATE SCHEMA busy")
        for table in ("stock", "orders"):
            query(root, f"CREATE TABLE busy.{table} (id INT AUTO_INCREMENT PRIMARY KEY, n INT)")
        query(root, "INSERT INTO busy.stock VALUES (1, 0)")
        for user in USERS:
            query(root, f"CREATE USER IF NOT EXISTS {user} IDENTIFIED BY '{PASSWORD}'")
            query(root, f"GRANT ALL ON busy.* TO {user}")
            query(root, f"GRANT RELOAD ON *.* TO {user}")
        [(gtids,)] = query(root, "SELECT @@global.gtid_executed")
    for member in members:
        with closing(member.connect()) as root:
            query(root, "SELECT WAIT_FOR_EXECUTED_GTID_SET(%s)", [gtids])
    sessions = Sessions()
    try:
        yield sessions
    finally:
        sessions.end()
