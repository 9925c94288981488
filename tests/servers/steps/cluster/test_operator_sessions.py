"""Tests that the sidecar's sessions are told from those that a person opens with `kubectl exec`."""

from contextlib import ExitStack

import mysql.connector
import pytest

from steps.clients.mysql.connection import query
from steps.cluster.state.activity import administrators
from steps.cluster.state.activity.model import Owner
from steps.cluster.state.activity.read import read_member
from steps.cluster.state.topology import Member
from steps.runbooks.end_sessions.kill import idle_connections
from tests.help.cluster.group_cluster import run
from tests.help.mysql.group import ROOT
from tests.help.waiting import eventually

pytestmark = [pytest.mark.both_versions, pytest.mark.variation]
SETUP = ("SET sql_log_bin=0", "SELECT @@super_read_only", "SET sql_log_bin=1")
"""The sidecar's session ends with these statements."""


@pytest.fixture
def member(server):
    return Member("id", server.address, 3306, "ONLINE", "PRIMARY", "", "demo-0", server.address)


@pytest.fixture
def hold(server, monkeypatch):
    """Yield a function that runs statements in a session, by default as MySQL Shell in the pod, and returns its ID."""
    monkeypatch.setattr(administrators, "WATCH_SECONDS", 0.2)
    run(server, "CREATE USER localroot@localhost")
    run(server, "GRANT ALL ON *.* TO localroot@localhost")
    with ExitStack() as stack:

        def open_session(*statements, user="root", program="mysqlsh", is_remote=False):
            local = {"unix_socket": str(server.folder / "s")}
            route = {"host": server.address, "password": ROOT.password} if is_remote else local
            options = {"conn_attrs": {"program_name": program}, "autocommit": True, "use_pure": True}
            connection = stack.enter_context(mysql.connector.connect(user=user, **route, **options))
            for statement in statements:
                query(connection, statement)
            return connection.connection_id

        yield open_session
    eventually(lambda: not run(server, "SELECT 1 FROM performance_schema.processlist WHERE user = 'localroot'"))
    run(server, "DROP USER localroot@localhost")


def is_named(member, session_id):
    return any(f"session {session_id} of" in each for each in administrators.application_sessions(member, ROOT, ()))


def test_session_that_the_sidecar_leaves_after_a_clone_is_not_an_application(server, member, hold):
    sidecar = hold(*SETUP)
    assert not is_named(member, sidecar)
    with server.connect() as connection:
        assert sidecar not in idle_connections(connection, "root", 0)


@pytest.mark.parametrize(
    ("statements", "login"),
    [
        (["SELECT 1"], {}),
        ([*SETUP, "BEGIN"], {}),
        (["LOCK TABLES mysql.db READ", *SETUP], {}),
        (["DO GET_LOCK('mine', 0)", *SETUP], {}),
        (SETUP, {"program": "mysql"}),
        (SETUP, {"is_remote": True}),
    ],
)
def test_similar_session_of_a_person_is_named(member, hold, statements, login):
    assert is_named(member, hold(*statements, **login))


@pytest.mark.parametrize("statement", ["BEGIN", "LOCK TABLES mysql.db READ"])
def test_localroot_is_a_person_if_it_holds_work(member, hold, statement):
    idle = hold("SELECT 1", user="localroot")
    busy = hold(statement, user="localroot")
    assert is_named(member, busy)
    assert not is_named(member, idle)
    assert read_member(member, ROOT).sessions[busy].owner is Owner.APPLICATION
