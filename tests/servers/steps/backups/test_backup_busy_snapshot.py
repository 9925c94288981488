"""A group that commits many times during each round trip still gives a snapshot, with an exact GTID set."""

import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager

import pytest

from steps.backups.dumping import snapshot
from steps.backups.dumping.applier_hold import next_gtid
from steps.backups.dumping.snapshot import take_snapshot
from steps.clients.mysql.connection import Credentials, query
from steps.clients.mysql.gtid import GtidSet
from steps.clients.mysql.held_gtids import executed, wait_for_gtids
from tests.help.mysql.group import ROOT
from tests.help.mysql.slow_relay import slow_relay
from tests.help.waiting import eventually

pytestmark = pytest.mark.variation

DELAY_SECONDS = 0.02
CLIENTS = 6
MOVER = Credentials("mover", "secret")
BURST = """CREATE PROCEDURE busy.burst(client INT) BEGIN
    DECLARE n INT DEFAULT 0;
    WHILE n < 20 DO
        UPDATE busy.counters SET v = v + 1 WHERE id = client;
        DO SLEEP(RAND() * 0.02);
        SET n = n + 1;
    END WHILE;
END"""


@pytest.fixture(scope="module")
def start(group):
    """The GTID set at which all counters are 0. Each later transaction adds 1 to one of them."""
    with closing(group[0].connect()) as primary:
        query(primary, "CREATE USER mover IDENTIFIED BY 'secret'")
        query(primary, "GRANT SELECT, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO mover")
        query(primary, "CREATE USER dumper IDENTIFIED BY 'secret'")
        query(primary, "GRANT SELECT, RELOAD, BACKUP_ADMIN ON *.* TO dumper")
        query(primary, "CREATE SCHEMA busy")
        query(primary, "CREATE TABLE busy.counters (id INT PRIMARY KEY, v BIGINT)")
        query(primary, "INSERT INTO busy.counters VALUES " + ", ".join(f"({n}, 0)" for n in range(CLIENTS)))
        query(primary, BURST)
        gtids = executed(primary)
    for server in group[1:]:
        with closing(server.connect()) as secondary:
            assert wait_for_gtids(secondary, gtids, 20)
    return gtids


@contextmanager
def committing(primary):
    stopped = threading.Event()

    def write(client):
        with closing(primary.connect()) as connection:
            while not stopped.is_set():
                query(connection, f"CALL busy.burst({client})")

    with ThreadPoolExecutor(CLIENTS) as pool:
        futures = [pool.submit(write, client) for client in range(CLIENTS)]
        try:
            yield
        finally:
            stopped.set()
    for future in futures:
        future.result()


def total(reader):
    return int(query(reader, "SELECT SUM(v) FROM busy.counters")[0][0])


def assert_exact(taken, start, server):
    """Compare each reader's rows, and the transactions before the binary log position, with the GTID set."""
    gtids = GtidSet.parse(taken.gtid_executed)
    assert {total(reader) for reader in taken.readers} == {len(gtids - start)}
    with closing(server.connect()) as connection:
        events = query(connection, "SHOW BINLOG EVENTS IN %s", [taken.binlog_file])
    logged = [(event[1], GtidSet.parse(event[5].split("'")[1])) for event in events if event[2] == "Gtid"]
    assert all(gtids.contains(gtid) == (position < taken.binlog_position) for position, gtid in logged)


@pytest.fixture(autouse=True)
def short_gap(monkeypatch):
    monkeypatch.setattr(snapshot, "GAP_SECONDS", 12.0)


def test_secondary_keeps_all_readers(group, start):
    with committing(group[0]), slow_relay(group[1].address, DELAY_SECONDS) as relay:
        for _ in range(2):
            with take_snapshot(*relay, ROOT, 8, what="demo-1") as taken:
                assert len(taken.readers) == 8
                assert_exact(taken, start, group[1])


@pytest.mark.parametrize("needs_no_pause", [False, True], ids=["short-pauses", "no-pauses"])
@pytest.mark.parametrize("definitions", [None, lambda _: ""], ids=["backup", "move"])
def test_primary_is_read_without_a_hold(group, start, monkeypatch, definitions, needs_no_pause):
    monkeypatch.setattr(snapshot, "_hold_ahead", lambda *_: pytest.fail("a primary was held"))
    if needs_no_pause:
        monkeypatch.setattr(snapshot, "_begin_in_one_request", lambda *_, **__: None)
    credentials = MOVER if definitions else ROOT
    with (
        committing(group[0]),
        slow_relay(group[0].address, DELAY_SECONDS) as relay,
        take_snapshot(*relay, credentials, 2, what="demo-0", definitions=definitions) as taken,
    ):
        assert_exact(taken, start, group[0])


def test_account_that_cannot_hold_the_applier_still_gets_a_snapshot(group, start, monkeypatch):
    monkeypatch.setattr(snapshot, "HOLD_ATTEMPTS", 1)
    with (
        committing(group[0]),
        slow_relay(group[1].address, DELAY_SECONDS) as relay,
        take_snapshot(*relay, Credentials("dumper", "secret"), 2, what="demo-1") as taken,
    ):
        assert_exact(taken, start, group[1])


def test_every_accepted_attempt_is_exact(group, start):
    with committing(group[0]), closing(group[0].connect()) as reader:
        exact = snapshot.has_exact_log_status(query(reader, "SELECT @@version")[0][0])
        accepted = 0
        while accepted < 200:
            if (gtids := snapshot.begin_at_gtids(reader, exact=exact and accepted % 2 == 0)) is not None:
                assert total(reader) == len(gtids - start)
                accepted += 1


def test_server_ends_the_hold_of_a_silent_step(group, start, monkeypatch):
    hold_ahead = snapshot._hold_ahead
    held = []

    def go_silent(control, hold):
        hold_ahead(control, hold)
        if hold.gtid and not held:
            held.append(hold.gtid)
            eventually(lambda: hold.gtid in executed(control), "the applier to pass the hold")

    monkeypatch.setattr(snapshot, "_hold_ahead", go_silent)
    with (
        committing(group[0]),
        slow_relay(group[1].address, DELAY_SECONDS) as relay,
        take_snapshot(*relay, ROOT, 2, what="demo-1") as taken,
    ):
        assert held
        assert_exact(taken, start, group[1])


def make_primary(server):
    with closing(server.connect()) as connection:
        query(connection, "SELECT group_replication_set_as_primary(@@server_uuid)")


def increment(server):
    with closing(server.connect()) as connection:
        query(connection, "UPDATE busy.counters SET v = v + 1 WHERE id = 0")
        return executed(connection)


def test_secondary_that_is_elected_during_a_hold_loses_no_transaction(group, start, monkeypatch):
    held = []

    def hold_and_elect(control, hold):
        held.append(next_gtid(increment(group[0]), increment(group[0])))
        hold.stop_before(held[0])
        increment(group[0])
        make_primary(group[1])
        increment(group[1])

    monkeypatch.setattr(snapshot, "_hold_ahead", hold_and_elect)
    monkeypatch.setattr(snapshot, "_begin_together", lambda *_, **__: None)
    try:
        with take_snapshot(group[1].address, 3306, ROOT, 2, what="demo-1") as taken:
            assert len(held) == 1 and held[0] in GtidSet.parse(taken.gtid_executed)
            assert_exact(taken, start, group[1])
    finally:
        make_primary(group[0])
