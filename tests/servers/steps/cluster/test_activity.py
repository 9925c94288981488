"""Tests the reading of a member's activity against the sessions of a real server."""

import pytest

from steps.clients.mysql.connection import SERVER_PORT, WORKFLOW_ATTRIBUTE, query, session
from steps.cluster.state.activity.model import Owner
from steps.cluster.state.activity.read import POLL_SECONDS, read_member
from steps.cluster.state.topology import Member
from steps.core.polling import poll
from tests.help.cluster.group_cluster import run
from tests.help.local.platform import own_subnet
from tests.help.mysql.group import ROOT
from tests.help.mysql.sessions import AS_STEP, busy_schema

pytestmark = pytest.mark.both_versions


@pytest.fixture
def sessions(server):
    with busy_schema(server) as opened:
        yield opened


def member_at(address):
    return Member("id", address, 3306, "ONLINE", "PRIMARY", "", "demo-0", address)


def read_when(server, session_id, condition=lambda session: True):
    for _ in poll(30, POLL_SECONDS):
        activity = read_member(member_at(server.address), ROOT)
        if session_id in activity.sessions and condition(activity.sessions[session_id]):
            return activity
    raise AssertionError(activity)


@pytest.mark.parametrize(
    ("statements", "rows"),
    [
        (["BEGIN"], 0),
        (["SET autocommit = 0", "SELECT * FROM stock"], 0),
        (["XA START 'x'", "INSERT INTO orders (n) VALUES (1), (2)"], 2),
    ],
)
def test_open_transaction_is_listed_and_an_idle_connection_is_not(server, sessions, statements, rows):
    idle = sessions.hold(server, "SELECT * FROM stock").connection_id
    held = sessions.hold(server, *statements).connection_id
    activity = read_when(server, held, lambda session: session.rows_modified == rows)
    assert activity.sessions[held].in_transaction
    assert f"session {held} of app@" in str(activity.sessions[held])
    assert idle not in activity.sessions


def test_next_transaction_of_a_connection_is_other_work(server, sessions):
    connection = sessions.hold(server, "BEGIN")

    def work_after(statement):
        query(connection, statement)
        return read_when(server, connection.connection_id).sessions[connection.connection_id].work

    assert work_after("SELECT * FROM stock") == work_after("UPDATE stock SET n = 1") != work_after("BEGIN")


def test_long_read_is_not_a_transaction_and_shows_no_values(server, sessions):
    reader, _ = sessions.start(server, "SELECT SLEEP(60), 'card 4711' FROM stock")
    session = read_when(server, reader, lambda session: "`stock`" in session.statement).sessions[reader]
    assert not session.in_transaction
    assert "card" not in repr(session)


@pytest.mark.parametrize(
    ("holding", "waiting", "table_locks"),
    [
        ("LOCK TABLES stock WRITE", "SELECT * FROM stock", ("busy.stock",)),
        ("LOCK TABLES stock READ", "UPDATE stock SET n = 2", ("busy.stock",)),
        ("FLUSH TABLES stock FOR EXPORT", "UPDATE stock SET n = 2", ("busy.stock",)),
        ("FLUSH TABLES WITH READ LOCK", "UPDATE stock SET n = 2", ("all tables",)),
        ("BEGIN; UPDATE stock SET n = 1", "LOCK TABLES stock READ", ()),
        ("BEGIN; UPDATE stock SET n = 1", "UPDATE stock SET n = 2", ()),
    ],
)
def test_ending_the_named_blocker_ends_the_wait(server, sessions, holding, waiting, table_locks):
    sessions.hold(server, "BEGIN", "SELECT * FROM orders" if "WRITE" in holding else "SELECT * FROM stock")
    sessions.hold(server, *holding.split("; "))
    waiter, result = sessions.start(server, waiting)
    activity = read_when(server, waiter, lambda session: session.blocked_by)
    [blocker] = activity.root_blockers([activity.sessions[waiter]])
    assert (blocker.table_locks, blocker.runs_ddl) == (table_locks, False)
    run(server, f"KILL {blocker.id}")
    assert result.exception(30) is None


@pytest.mark.variation
def test_restarted_event_scheduler_is_not_the_application(server, sessions):
    """The scheduler has the lock of DDL for only a moment, so a backup lock makes it wait for that."""
    run(server, "SET GLOBAL event_scheduler = OFF")
    run(server, "SET GLOBAL event_scheduler = ON")
    run(server, "CREATE EVENT busy.tick ON SCHEDULE EVERY 1 SECOND DO DO 1")
    named = "SELECT MAX(processlist_id) FROM performance_schema.threads WHERE name = 'thread/sql/event_scheduler'"
    [(scheduler,)] = run(server, named)
    with session(server.address, SERVER_PORT, ROOT) as connection:
        query(connection, "LOCK INSTANCE FOR BACKUP")
        activity = read_when(server, scheduler)
    run(server, "DROP EVENT busy.tick")
    assert activity.sessions[scheduler].owner is Owner.SERVER


def test_queue_behind_an_alter_leads_to_the_idle_transaction(server, sessions):
    idle = sessions.hold(server, "BEGIN", "SELECT * FROM stock").connection_id
    alter, _ = sessions.start(server, "ALTER TABLE stock ADD INDEX (n)")
    read_when(server, alter, lambda session: session.waits_for == "busy.stock")
    reader, _ = sessions.start(server, "SELECT * FROM stock")
    activity = read_when(server, reader, lambda session: session.blocked_by == {alter})
    assert activity.sessions[alter].runs_ddl
    assert [each.id for each in activity.root_blockers([activity.sessions[reader]])] == [idle]


@pytest.mark.parametrize(
    ("login", "owner"),
    [
        ({}, Owner.APPLICATION),
        ({"user": "mysqlrouter"}, Owner.OPERATOR),
        ({"conn_attrs": {WORKFLOW_ATTRIBUTE: "backup-1"}}, Owner.APPLICATION),
        ({"conn_attrs": {"program_name": "tiphys"}}, Owner.APPLICATION),
        (AS_STEP, Owner.TIPHYS),
    ],
)
def test_owner_of_a_session_is_recognized(server, sessions, login, owner):
    held = sessions.hold(server, "BEGIN", **login).connection_id
    assert read_when(server, held).sessions[held].owner is owner


def test_transaction_is_found_without_its_instrument(server, sessions):
    instrument = "UPDATE performance_schema.setup_instruments SET enabled = '{}' WHERE name = 'transaction'"
    run(server, instrument.format("NO"))
    try:
        held = sessions.hold(server, "BEGIN", "UPDATE stock SET n = 1").connection_id
        # The first reading can come from InnoDB's cache, if the previous test ended less than 0.1 s ago.
        activity = read_when(server, held, lambda session: session.rows_modified == 1)
        assert activity.sessions[held].in_transaction
    finally:
        run(server, instrument.format("YES"))


def test_control_characters_of_a_name_are_not_printed(server, sessions):
    held = sessions.hold(server, "CREATE TABLE `a\x1b[2J` LIKE stock", "LOCK TABLES `a\x1b[2J` READ").connection_id
    assert "locking busy.a?[2J" in str(read_when(server, held).sessions[held])


def test_unreachable_member_has_an_error():
    assert "unavailable" in read_member(member_at(f"{own_subnet(98)}.99"), ROOT).error
