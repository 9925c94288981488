"""Tests that a drill's clients put a fixed load on real servers, also while their writes hang."""

import signal
from contextlib import closing, contextmanager

import pytest
from mysql.connector.errorcode import ER_OPTION_PREVENTS_STATEMENT

from steps.clients.mysql.connection import query
from steps.cluster.state import ledger
from steps.drills.workload import write_clients
from steps.drills.workload.attempts import Outcome
from steps.drills.workload.clock import Clock
from steps.drills.workload.pace import SLOW_INTERVAL_SECONDS
from steps.drills.workload.write_clients import Endpoint, WorkloadClients
from tests.help.local.platform import own_subnet
from tests.help.mysql.group import ROOT, mysql_group
from tests.help.waiting import eventually

pytestmark = [pytest.mark.variation, pytest.mark.both_versions]

WRITERS = 2
SESSIONS = "SELECT info FROM performance_schema.processlist WHERE user = 'root' AND id > CONNECTION_ID()"


@pytest.fixture(autouse=True)
def short_timeout(monkeypatch):
    monkeypatch.setattr(write_clients, "ANSWER_SECONDS", 1)


@pytest.fixture
def pair(tmp_path):
    """A group of two that a test may break."""
    with mysql_group(tmp_path, [f"{own_subnet(98)}.{number}" for number in (71, 72)]) as servers:
        with closing(servers[0].connect()) as primary:
            query(primary, "SET group_replication_consistency = 'AFTER'")
            ledger.prepare(primary, "run")
        yield servers


@contextmanager
def writing_to(server):
    endpoint = Endpoint(server.address, 3306, ROOT)
    clients = WorkloadClients("run", endpoint, None, Clock(), interval=0.02, writers=WRITERS, readers=0)
    clients.start()
    try:
        yield clients
    finally:
        assert not any(record.died for record in clients.stop())


def wait_for_attempts(clients, number, *, served):
    """Wait until each client has made a number of further attempts with that result."""
    lists = [(attempts, len(attempts)) for attempts in clients.attempts("write")]
    eventually(lambda: all(sum(a.served == served for a in each[seen:]) >= number for each, seen in lists))


def check_sessions(clients, observer):
    wait_for_attempts(clients, 5, served=False)
    statements = [str(info) for (info,) in query(observer, SESSIONS)]
    assert sum(each.startswith("INSERT") for each in statements) == WRITERS
    eventually(lambda: len(query(observer, SESSIONS)) <= 2 * WRITERS)  # A closed session takes a moment to end.


def test_sessions_are_fixed_behind_a_metadata_lock(server):
    with closing(server.connect()) as observer:
        ledger.prepare(observer, "run")
        query(observer, "LOCK TABLES tiphys.ledger WRITE")
        with writing_to(server) as clients:
            check_sessions(clients, observer)
            query(observer, "UNLOCK TABLES")
            wait_for_attempts(clients, 1, served=True)
        refused = {a.sequence for a in clients.attempts("write")[0] if a.outcome is Outcome.REFUSED}
        assert refused and not {(0, sequence) for sequence in refused} & ledger.ids(observer, "run")


def test_sessions_are_fixed_while_a_new_primary_holds_statements(pair):
    with closing(pair[0].connect()) as old, closing(pair[1].connect()) as blocker:
        query(blocker, "SET GLOBAL group_replication_consistency = 'BEFORE_ON_PRIMARY_FAILOVER'")
        query(blocker, "SET group_replication_consistency = 'EVENTUAL'")
        query(blocker, "LOCK TABLES tiphys.ledger READ")
        query(old, "INSERT INTO tiphys.ledger VALUES ('backlog', 0, 0)")
        query(old, "STOP GROUP_REPLICATION")
        with writing_to(pair[1]) as clients:
            check_sessions(clients, blocker)
            query(blocker, "UNLOCK TABLES")
            wait_for_attempts(clients, 1, served=True)


def test_sessions_are_fixed_without_quorum_and_clients_find_another_primary(pair, server, monkeypatch):
    monkeypatch.setattr(write_clients, "LATE_SECONDS", 1)  # The sessions outlive their connections.
    with closing(server.connect()) as other:
        ledger.prepare(other, "run")
    with closing(pair[0].connect()) as observer, writing_to(pair[0]) as clients:
        wait_for_attempts(clients, 1, served=True)
        pair[1].process.send_signal(signal.SIGSTOP)
        check_sessions(clients, observer)
        for client in clients.clients:
            client._endpoint = Endpoint(server.address, 3306, ROOT)  # As a Router that keeps old connections open.
        wait_for_attempts(clients, 1, served=True)


def test_slowed_clients_make_one_attempt_in_each_turn(server):
    with closing(server.connect()) as connection:
        ledger.prepare(connection, "run")
    with writing_to(server) as clients:
        clients.set_slow(True)
        wait_for_attempts(clients, 8, served=True)
    record = clients.clients[0].record
    turns = [a.start // SLOW_INTERVAL_SECONDS for a in record.attempts if a.served and a.start > record.slowed[0][0]]
    assert len(turns) - len(set(turns)) <= 1


def test_clients_write_past_read_only_on_a_primary_but_not_on_a_removed_member(pair):
    with closing(pair[0].connect()) as old, writing_to(pair[0]) as clients:
        query(old, "SET GLOBAL read_only = ON")  # As on a standby.
        wait_for_attempts(clients, 3, served=True)
        query(old, "STOP GROUP_REPLICATION")
        executed = query(old, "SELECT @@gtid_executed")
        query(old, "SET GLOBAL super_read_only = OFF")  # As MySQL Shell does when it removes a member.
        attempts = clients.attempts("write")[0]
        seen = len(attempts)
        eventually(lambda: len(attempts) > seen + 3)
        assert query(old, "SELECT @@gtid_executed") == executed
        assert (attempts[-1].outcome, attempts[-1].code) == (Outcome.REFUSED, ER_OPTION_PREVENTS_STATEMENT)
