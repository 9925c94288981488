"""Clients that keep a server busy. They call stored procedures, which cost the test process little CPU time."""

import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, closing, contextmanager

from steps.clients.mysql.connection import Connection, query
from tests.help.mysql.group import Server
from tests.help.waiting import eventually

_BURST = """CREATE PROCEDURE IF NOT EXISTS busy.burst(client INT, max_pause DOUBLE) BEGIN
    DECLARE n INT DEFAULT 0;
    WHILE n < 20 DO
        INSERT INTO busy.counters VALUES (client * 100 + n, 1) ON DUPLICATE KEY UPDATE v = v + 1;
        DO SLEEP(RAND() * max_pause);
        SET n = n + 1;
    END WHILE;
END"""
_BURSTING = "SELECT 1 FROM information_schema.processlist WHERE db = 'busy'"


def create_counters(connection: Connection) -> None:
    """Create busy.counters, and the procedure busy.burst, each of whose transactions adds 1 to the table's sum."""
    query(connection, "CREATE SCHEMA IF NOT EXISTS busy")
    query(connection, "CREATE TABLE IF NOT EXISTS busy.counters (id INT PRIMARY KEY, v BIGINT)")
    query(connection, _BURST)


@contextmanager
def calling(primary: Server, call: str, clients: int) -> Iterator[None]:
    """Repeat `call`, whose parameter is the client's number, until the block ends. Raise any error of a client."""
    stopped = threading.Event()

    def write(client: int) -> None:
        with closing(primary.connect()) as connection:
            while not stopped.is_set():
                query(connection, call, [client])

    with ThreadPoolExecutor(clients) as pool:
        futures = [pool.submit(write, client) for client in range(clients)]
        try:
            yield
        finally:
            stopped.set()
    for future in futures:
        future.result()


def writing(primary: Server, clients: int = 4) -> AbstractContextManager[None]:
    """Commit to busy.counters without pauses, so that views that are one transaction apart differ."""
    with closing(primary.connect()) as connection:
        create_counters(connection)
    return calling(primary, "CALL busy.burst(%s, 0)", clients)


@contextmanager
def slow_commits(connection: Connection, seconds: float) -> Iterator[None]:
    """Make each group of transactions wait between its write to the binary log and its commit."""
    query(connection, "SET GLOBAL binlog_group_commit_sync_delay = %s", [round(seconds * 1e6)])
    try:
        yield
    finally:
        query(connection, "SET GLOBAL binlog_group_commit_sync_delay = DEFAULT")


@contextmanager
def saturated(primary: Server) -> Iterator[None]:
    """Keep a commit in progress at all times, as a far higher commit rate would, but with a small binary log.

    The clients sleep for longer than a commit takes. Otherwise they would all end up in one group, with gaps after it.
    """
    with (
        closing(primary.connect()) as connection,
        slow_commits(connection, 0.015),
        calling(primary, "CALL busy.burst(%s, 0.06)", 48),
    ):
        eventually(lambda: len(query(connection, _BURSTING)) > 24, "the clients to start")
        yield
