"""A snapshot shared by several connections is consistent under write load and does not block clients."""

import threading
import time
from collections.abc import Iterator
from typing import Any

import pytest

from steps.backups.dumping import snapshot
from steps.backups.dumping.snapshot import has_exact_log_status, take_snapshot
from steps.clients.mysql.connection import query, session
from steps.core.errors import Temporary
from tests.help.backups.server import STANDALONE
from tests.help.backups.server import standalone_connection as standalone_connection  # Imported as a pytest fixture.
from tests.help.backups.server import standalone_server as standalone_server  # Imported as a pytest fixture.
from tests.help.mysql.group import ROOT
from tests.help.waiting import FastClock, eventually

WRITERS = 3


@pytest.fixture
def shop(connection: Any) -> Iterator[None]:
    query(connection, "CREATE SCHEMA shop")
    query(connection, "CREATE TABLE shop.counters (id INT PRIMARY KEY, n INT NOT NULL)")
    query(connection, f"INSERT INTO shop.counters VALUES {', '.join(f'({row}, 0)' for row in range(WRITERS))}")
    yield
    query(connection, "DROP SCHEMA shop")


@pytest.fixture
def writers(shop: None) -> Iterator[None]:
    """Increment counters in single-row transactions. The pauses keep the writers from starving the readers of CPU."""
    stop = threading.Event()

    def write(row: int) -> None:
        with session(STANDALONE, 3306, ROOT) as own:
            while not stop.is_set():
                began = time.monotonic()
                query(own, f"UPDATE shop.counters SET n = n + 1 WHERE id = {row}")
                # Pause for several round trips between writes, so that a snapshot can be taken even on a busy machine.
                stop.wait(max(0.005, 8 * (time.monotonic() - began)))

    threads = [threading.Thread(target=write, args=(row,)) for row in range(WRITERS)]
    for thread in threads:
        thread.start()
    yield
    stop.set()
    for thread in threads:
        thread.join()


@pytest.mark.quick_cases("older-server")
@pytest.mark.parametrize("exact", [True, False], ids=["new-server", "older-server"])
def test_all_readers_see_the_state_of_the_gtid_set(
    connection: Any, writers: None, monkeypatch: pytest.MonkeyPatch, exact: bool
) -> None:
    monkeypatch.setattr(snapshot, "has_exact_log_status", lambda version: exact)
    differences = set()
    for _ in range(20):
        with take_snapshot(STANDALONE, 3306, ROOT, 4, what="demo-0") as taken:
            sums = {int(query(reader, "SELECT SUM(n) FROM shop.counters")[0][0]) for reader in taken.readers}
        assert len(sums) == 1
        intervals = [part.split("-") for part in taken.gtid_executed.rsplit(":", 1)[1:]]
        differences.add(int(intervals[0][-1]) - sums.pop())
    assert len(differences) == 1, "each transaction adds one to the sum"


def test_readers_keep_their_snapshot_if_the_server_default_is_read_committed(connection: Any, shop: None) -> None:
    query(connection, "SET GLOBAL transaction_isolation = 'READ-COMMITTED'")
    try:
        with take_snapshot(STANDALONE, 3306, ROOT, 1, what="demo-0") as taken:
            query(connection, "UPDATE shop.counters SET n = 7")
            assert query(taken.readers[0], "SELECT MAX(n) FROM shop.counters") == [(0,)]
    finally:
        query(connection, "SET GLOBAL transaction_isolation = DEFAULT")


def test_snapshot_during_a_long_query_does_not_block_clients(connection: Any, shop: None) -> None:
    """The snapshot must avoid FLUSH TABLES, which would block new statements on a table while a slow query runs."""
    with session(STANDALONE, 3306, ROOT, read_timeout=120) as report:
        number = query(report, "SELECT CONNECTION_ID()")[0][0]
        running = threading.Thread(target=lambda: query(report, "SELECT SLEEP(100) FROM shop.counters WHERE id = 1"))
        running.start()
        try:
            active = f"SELECT 1 FROM performance_schema.processlist WHERE id={number} AND info > ''"
            eventually(lambda: query(connection, active), "the query to start")
            with take_snapshot(STANDALONE, 3306, ROOT, 2, what="demo-0") as taken:
                query(connection, "SET SESSION lock_wait_timeout = 1")
                assert query(connection, "SELECT COUNT(*) FROM shop.counters") == [(WRITERS,)]
                query(connection, "UPDATE shop.counters SET n = 7 WHERE id = 1")
                assert query(taken.readers[1], "SELECT MAX(n) FROM shop.counters") == [(0,)]
        finally:
            query(connection, f"KILL QUERY {number}")
            running.join()


def test_control_connection_waits_for_a_table_that_a_client_has_locked(connection: Any, shop: None) -> None:
    with session(STANDALONE, 3306, ROOT) as client, take_snapshot(STANDALONE, 3306, ROOT, 1, what="demo-0") as taken:
        query(client, "LOCK TABLES shop.counters WRITE")
        shown: list[Any] = []
        reading = threading.Thread(target=lambda: shown.extend(query(taken.control, "SELECT n FROM shop.counters")))
        reading.start()
        reading.join(snapshot.BLOCKING_SECONDS + 1)
        query(client, "UNLOCK TABLES")
        reading.join()
    assert shown


def test_lock_timeout_fails_the_snapshot_without_interrupting_the_ddl(connection: Any, shop: None) -> None:
    with session(STANDALONE, 3306, ROOT) as reader, session(STANDALONE, 3306, ROOT, read_timeout=60) as changing:
        query(reader, "BEGIN")
        query(reader, "SELECT * FROM shop.counters")
        alter = threading.Thread(target=lambda: query(changing, "ALTER TABLE shop.counters ADD COLUMN late INT"))
        alter.start()
        waiting = "SELECT 1 FROM performance_schema.metadata_locks WHERE lock_status='PENDING' AND object_schema='shop'"
        eventually(lambda: query(connection, waiting), "ALTER TABLE to wait for its lock")
        with (
            pytest.raises(Temporary, match=r"changing tables or accounts.*lock-timeout"),
            take_snapshot(STANDALONE, 3306, ROOT, 1, what="demo-0", lock_timeout=1),
        ):
            pass
        query(reader, "COMMIT")
        alter.join()
    assert query(connection, "SELECT late FROM shop.counters LIMIT 1") == [(None,)]


def test_continuous_commits_reduce_the_readers_and_then_fail(
    connection: Any, fast_clock: FastClock, monkeypatch: pytest.MonkeyPatch
) -> None:
    def in_vain(*_: Any, **__: Any) -> None:
        fast_clock.sleep(0.25)

    for attempt in ("_begin_together", "_begin_in_one_request", "begin_at_gtids", "try_in_write_pause"):
        monkeypatch.setattr(snapshot, attempt, in_vain)
    used = []
    monkeypatch.setattr(snapshot, "log", lambda event, **fields: used.append(fields["used"]))
    with pytest.raises(Temporary, match="server=secondary"), take_snapshot(STANDALONE, 3306, ROOT, 8, what="demo-0"):
        pass
    assert used == [4, 2, 1]


@pytest.mark.parametrize(
    ("version", "exact"),
    [("8.0.43", False), ("8.0.44-log", True), ("8.4.5", False), ("9.1.0", False), ("9.6.0", True), ("9.7.4-2", True)],
)
def test_log_status_is_exact_only_in_some_versions(version: str, exact: bool) -> None:
    assert has_exact_log_status(version) is exact
