"""Clients that write during a comparison of members."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager

from steps.clients.mysql.connection import query
from tests.help.mysql.group import Server

_BURST = """CREATE PROCEDURE IF NOT EXISTS busy.burst(client INT) BEGIN
    DECLARE n INT DEFAULT 0;
    WHILE n < 20 DO
        INSERT INTO busy.counters VALUES (client * 100 + n, 1) ON DUPLICATE KEY UPDATE v = v + 1;
        SET n = n + 1;
    END WHILE;
END"""


@contextmanager
def writing(primary: Server, clients: int = 4) -> Iterator[None]:
    """Commit to busy.counters without pauses until the block ends, and raise any error that a client gets.

    Every transaction changes the table's checksum, so views that are one transaction apart differ.
    """
    stopped = threading.Event()

    def write(client: int) -> None:
        with closing(primary.connect()) as connection:
            while not stopped.is_set():
                query(connection, f"CALL busy.burst({client})")

    with closing(primary.connect()) as connection:
        query(connection, "CREATE SCHEMA IF NOT EXISTS busy")
        query(connection, "CREATE TABLE IF NOT EXISTS busy.counters (id INT PRIMARY KEY, v BIGINT)")
        query(connection, _BURST)
    with ThreadPoolExecutor(clients) as pool:
        futures = [pool.submit(write, client) for client in range(clients)]
        try:
            yield
        finally:
            stopped.set()
    for future in futures:
        future.result()
