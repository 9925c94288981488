"""One moment over several connections: exact while others write, and in nobody's way."""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator
from typing import Any

import pytest
from backup_server import lone_server, test_address
from mysql_group import ROOT, Server

from steps.backup import snapshot
from steps.backup.snapshot import has_exact_log_status, take_snapshot
from steps.errors import Temporary
from steps.mysql.connection import query, session

ADDRESS = test_address(82, 31)
WRITERS = 3


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    with lone_server(tmp_path_factory.mktemp("server"), ADDRESS) as one:
        yield one


@pytest.fixture
def connection(server: Server) -> Iterator[Any]:
    with session(ADDRESS, 3306, ROOT, read_timeout=120) as opened:
        yield opened


@pytest.fixture
def shop(connection: Any) -> Iterator[None]:
    query(connection, "CREATE SCHEMA shop")
    query(connection, "CREATE TABLE shop.counters (id INT PRIMARY KEY, n INT NOT NULL)")
    query(connection, f"INSERT INTO shop.counters VALUES {', '.join(f'({one}, 0)' for one in range(WRITERS))}")
    yield
    query(connection, "DROP SCHEMA shop")


@pytest.fixture
def writers(shop: None) -> Iterator[None]:
    """Count up in transactions of one row each, with pauses: without, they take the processor from the readers."""
    stop = threading.Event()

    def write(row: int) -> None:
        with session(ADDRESS, 3306, ROOT) as own:
            while not stop.is_set():
                began = time.monotonic()
                query(own, f"UPDATE shop.counters SET n = n + 1 WHERE id = {row}")
                # A snapshot needs a gap of several round trips, and those take longer on a busy machine.
                stop.wait(max(0.005, 8 * (time.monotonic() - began)))

    threads = [threading.Thread(target=write, args=(row,)) for row in range(WRITERS)]
    for thread in threads:
        thread.start()
    yield
    stop.set()
    for thread in threads:
        thread.join()


@pytest.mark.parametrize("exact", [True, False], ids=["new-server", "older-server"])
def test_all_readers_see_what_the_gtid_set_says(
    connection: Any, writers: None, monkeypatch: pytest.MonkeyPatch, exact: bool
) -> None:
    monkeypatch.setattr(snapshot, "has_exact_log_status", lambda version: exact)
    differences = set()
    for _ in range(20):
        with take_snapshot(ADDRESS, 3306, ROOT, 4, what="demo-0") as moment:
            sums = {int(query(reader, "SELECT SUM(n) FROM shop.counters")[0][0]) for reader in moment.readers}
        assert len(sums) == 1
        intervals = [part.split("-") for part in moment.gtid_executed.rsplit(":", 1)[1:]]
        differences.add(int(intervals[0][-1]) - sums.pop())
    assert len(differences) == 1, "each transaction adds one to the sum"


def test_readers_keep_their_snapshot_if_the_server_default_is_read_committed(connection: Any, shop: None) -> None:
    query(connection, "SET GLOBAL transaction_isolation = 'READ-COMMITTED'")
    try:
        with take_snapshot(ADDRESS, 3306, ROOT, 1, what="demo-0") as moment:
            query(connection, "UPDATE shop.counters SET n = 7")
            assert query(moment.readers[0], "SELECT MAX(n) FROM shop.counters") == [(0,)]
    finally:
        query(connection, "SET GLOBAL transaction_isolation = DEFAULT")


def test_a_long_query_and_a_snapshot_keep_nobody_waiting(connection: Any, shop: None) -> None:
    """FLUSH TABLES lets every new statement on the table wait until the query has ended."""
    with session(ADDRESS, 3306, ROOT, read_timeout=120) as report:
        number = query(report, "SELECT CONNECTION_ID()")[0][0]
        running = threading.Thread(target=lambda: query(report, "SELECT SLEEP(100) FROM shop.counters WHERE id = 1"))
        running.start()
        try:
            while not query(
                connection, f"SELECT 1 FROM performance_schema.processlist WHERE id={number} AND info > ''"
            ):
                pass
            with take_snapshot(ADDRESS, 3306, ROOT, 2, what="demo-0") as moment:
                query(connection, "SET SESSION lock_wait_timeout = 1")
                assert query(connection, "SELECT COUNT(*) FROM shop.counters") == [(WRITERS,)]
                query(connection, "UPDATE shop.counters SET n = 7 WHERE id = 1")
                assert query(moment.readers[1], "SELECT MAX(n) FROM shop.counters") == [(0,)]
        finally:
            query(connection, f"KILL QUERY {number}")
            running.join()


def test_a_look_at_a_table_waits_for_a_client_that_has_locked_it(connection: Any, shop: None) -> None:
    with session(ADDRESS, 3306, ROOT) as client, take_snapshot(ADDRESS, 3306, ROOT, 1, what="demo-0") as moment:
        query(client, "LOCK TABLES shop.counters WRITE")
        shown: list[Any] = []
        reading = threading.Thread(target=lambda: shown.extend(query(moment.control, "SELECT n FROM shop.counters")))
        reading.start()
        reading.join(snapshot.BLOCKING_SECONDS + 1)
        query(client, "UNLOCK TABLES")
        reading.join()
    assert shown


def test_ddl_that_runs_on_ends_the_wait_and_not_the_ddl(connection: Any, shop: None) -> None:
    with session(ADDRESS, 3306, ROOT) as reader, session(ADDRESS, 3306, ROOT, read_timeout=60) as changing:
        query(reader, "BEGIN")
        query(reader, "SELECT * FROM shop.counters")
        alter = threading.Thread(target=lambda: query(changing, "ALTER TABLE shop.counters ADD COLUMN late INT"))
        alter.start()
        waiting = "SELECT 1 FROM performance_schema.metadata_locks WHERE lock_status='PENDING' AND object_schema='shop'"
        while not query(connection, waiting):
            pass
        with (
            pytest.raises(Temporary, match=r"changing tables or accounts.*lock-timeout"),
            take_snapshot(ADDRESS, 3306, ROOT, 1, what="demo-0", lock_timeout=1),
        ):
            pass
        query(reader, "COMMIT")
        alter.join()
    assert query(connection, "SELECT late FROM shop.counters LIMIT 1") == [(None,)]


def test_a_server_that_never_pauses_gets_fewer_readers_and_then_a_word(
    connection: Any, writers: None, monkeypatch: pytest.MonkeyPatch
) -> None:
    real = snapshot._read_log_status
    calls = iter(range(10**9))
    monkeypatch.setattr(snapshot, "GAP_SECONDS", 1.2)
    monkeypatch.setattr(snapshot, "_read_log_status", lambda control: real(control)._replace(position=next(calls)))
    used = []
    monkeypatch.setattr(snapshot, "log", lambda event, **fields: used.append(fields["used"]))
    with pytest.raises(Temporary, match="server=secondary"), take_snapshot(ADDRESS, 3306, ROOT, 8, what="demo-0"):
        pass
    assert used == [4, 2, 1]


@pytest.mark.parametrize(
    ("version", "exact"),
    [("8.0.43", False), ("8.0.44-log", True), ("8.4.5", False), ("9.1.0", False), ("9.6.0", True), ("9.7.4-2", True)],
)
def test_which_versions_finish_commits_before_they_tell(version: str, exact: bool) -> None:
    assert has_exact_log_status(version) is exact
