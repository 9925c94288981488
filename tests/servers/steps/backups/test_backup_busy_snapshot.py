"""A group that commits many times during each round trip still gives a snapshot, with an exact GTID set."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial

import pytest

from steps.backups.comparison.members.views import Reader
from steps.backups.dumping import snapshot, write_pause
from steps.backups.dumping.applier_hold import next_gtid
from steps.backups.dumping.snapshot import take_snapshot
from steps.clients.mysql.connection import query, session
from steps.clients.mysql.gtid import GtidSet
from steps.clients.mysql.held_gtids import executed, wait_for_gtids
from tests.help.backups.server import alone
from tests.help.mysql.busy_clients import calling, create_counters, saturated, slow_commits
from tests.help.mysql.group import ROOT
from tests.help.mysql.login import login_as
from tests.help.mysql.slow_relay import slow_relay
from tests.help.waiting import eventually

DELAY_SECONDS = 0.02
CLIENTS = 6
MOVER = login_as("mover", "secret")
PAUSER = login_as("pauser", "secret")


@pytest.fixture(scope="module")
def start(group):
    """The GTID set at which all counters are 0. Each later transaction adds 1 to one of them."""
    with closing(group[0].connect()) as primary:
        query(primary, "CREATE USER mover IDENTIFIED BY 'secret'")
        query(primary, "GRANT SELECT, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO mover")
        query(primary, "CREATE USER dumper IDENTIFIED BY 'secret'")
        query(primary, "GRANT SELECT, RELOAD, BACKUP_ADMIN ON *.* TO dumper")
        query(primary, "CREATE USER pauser IDENTIFIED BY 'secret'")
        query(primary, "GRANT SELECT, REPLICATION CLIENT, RELOAD, LOCK TABLES ON *.* TO pauser")
        create_counters(primary)
        query(primary, "INSERT INTO busy.counters VALUES (0, 0), (-1, 0)")
        gtids = executed(primary)
    for server in group[1:]:
        with closing(server.connect()) as secondary:
            assert wait_for_gtids(secondary, gtids, 20)
    return gtids


def committing(primary):
    return calling(primary, "CALL busy.burst(%s, 0.02)", CLIENTS)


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


@pytest.mark.variation
def test_secondary_keeps_all_readers(group, start):
    with committing(group[0]), slow_relay(group[1].address, DELAY_SECONDS) as relay:
        for _ in range(2):
            with take_snapshot(*relay, ROOT, 8, what="demo-1") as taken:
                assert len(taken.readers) == 8
                assert_exact(taken, start, group[1])


@pytest.mark.variation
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


@pytest.mark.variation
@pytest.mark.parametrize("definitions", [None, lambda _: ""], ids=["backup", "move"])
def test_saturated_primary_keeps_all_readers(group, start, monkeypatch, definitions):
    # An exact log status would make gaps of its own at this commit rate.
    monkeypatch.setattr(snapshot, "has_exact_log_status", lambda version: False)
    # On a loaded machine, the first pauses can end too early. Readers must not be given up before the later ones.
    monkeypatch.setattr(snapshot, "GAP_SECONDS", 1500.0)
    monkeypatch.setattr(write_pause, "PAUSE_SECONDS", 0.8)
    credentials = PAUSER if definitions else ROOT
    with (
        saturated(group[0]),
        slow_relay(group[0].address, 0.002) as relay,
        take_snapshot(*relay, credentials, 8, what="demo-0", definitions=definitions) as taken,
    ):
        assert len(taken.readers) == 8
        assert_exact(taken, start, group[0])


def ids_in_state(connection, state):
    return query(connection, "SELECT id FROM information_schema.processlist WHERE state = %s", [state])


@pytest.mark.variation
@pytest.mark.parametrize("is_step_lost", [False, True], ids=["withdrawn", "lost-step"])
def test_pause_leaves_no_client_waiting_for_a_long_query(group, start, is_step_lost):
    new_session = partial(session, group[0].address, 3306, ROOT)
    with ThreadPoolExecutor(2) as pool, new_session() as report, new_session() as observer:
        reporting = pool.submit(query, report, "SELECT SLEEP(100) FROM busy.counters WHERE id = 0")
        eventually(lambda: ids_in_state(observer, "User sleep"), "the long query to start")

        def write_during_pause():
            waiting = partial(ids_in_state, observer, "Waiting for global read lock")
            eventually(waiting, "the request to wait", interval=0.01)
            write = pool.submit(increment, group[0])
            eventually(lambda: len(waiting()) == 2, "the write to wait", interval=0.01)
            if is_step_lost:
                write.result(20)
            return write

        try:
            write_pause.try_in_write_pause(write_during_pause, new_session).result(20)
            assert not reporting.done()
        finally:
            query(observer, f"KILL QUERY {report.connection_id}")


@pytest.mark.variation
def test_lock_is_not_requested_without_the_blocker(group, start):
    flushes = "SHOW GLOBAL STATUS LIKE 'Com_flush'"
    new_session = partial(session, group[0].address, 3306, login_as("dumper", "secret"))
    with closing(group[0].connect()) as observer:
        before = query(observer, flushes)
        assert write_pause.try_in_write_pause(lambda: "paused", new_session) is None
        assert query(observer, flushes) == before


@pytest.mark.slow
def test_no_snapshot_starts_during_the_second_phase_of_an_xa_transaction(group, start):
    """The transaction is in the binary log, and its rows become visible before its GTID is executed."""
    with closing(group[0].connect()) as client, closing(group[0].connect()) as control, ThreadPoolExecutor(1) as pool:
        query(client, "XA START 'x'")
        query(client, "UPDATE busy.counters SET v = v + 2 WHERE id = -1")  # Each phase has a GTID.
        query(client, "XA END 'x'")
        query(client, "XA PREPARE 'x'")
        reader = Reader(alone(group[0].address).primary, control, 0)
        prepared = executed(control)
        end_of_log = partial(query, control, "SHOW BINARY LOG STATUS")
        before = end_of_log()
        with slow_commits(control, 1):
            commit = pool.submit(query, client, "XA COMMIT 'x'")
            eventually(lambda: end_of_log() != before, "the commit to be logged", interval=0.01)
            assert reader.begin() != prepared
            with take_snapshot(group[0].address, 3306, ROOT, 2, what="demo-0") as taken:
                commit.result()
                assert GtidSet.parse(taken.gtid_executed) != prepared
                assert_exact(taken, start, group[0])


@pytest.mark.variation
def test_account_that_cannot_hold_the_applier_still_gets_a_snapshot(group, start, monkeypatch):
    monkeypatch.setattr(snapshot, "HOLD_ATTEMPTS", 1)
    with (
        committing(group[0]),
        slow_relay(group[1].address, DELAY_SECONDS) as relay,
        take_snapshot(*relay, login_as("dumper", "secret"), 2, what="demo-1") as taken,
    ):
        assert_exact(taken, start, group[1])


@pytest.mark.variation
def test_every_accepted_attempt_is_exact(group, start):
    with committing(group[0]), closing(group[0].connect()) as reader:
        exact = snapshot.has_exact_log_status(query(reader, "SELECT @@version")[0][0])
        accepted = 0
        while accepted < 200:
            if (gtids := snapshot.begin_at_gtids(reader, exact=exact and accepted % 2 == 0)) is not None:
                assert total(reader) == len(gtids - start)
                accepted += 1


@pytest.mark.variation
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


@pytest.mark.variation
def test_secondary_that_is_elected_during_a_hold_loses_no_transaction(group, start, monkeypatch):
    with closing(group[1].connect(read_timeout=210)) as secondary:  # Earlier tests may have left a backlog.
        assert wait_for_gtids(secondary, increment(group[0]), 200)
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
