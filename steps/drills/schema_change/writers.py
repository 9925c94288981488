"""Test clients that write to every table on which a migration holds a lock.

A write locks one row of the table, as an UPDATE would, and commits a row in a table of its own. It therefore waits for
whatever blocks the application, but depends on no column, fires no trigger and leaves the data as it is.
"""

import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import AbstractContextManager, ExitStack, contextmanager
from queue import SimpleQueue
from typing import NamedTuple

lazy from mysql.connector import errorcode

from steps.clients.mysql.connection import NO_CLIENT_LIMITS, Connection, query
from steps.clients.mysql.error_numbers import suppress_mysql
from steps.clients.mysql.tokens import Name
from steps.cluster.model.operator.names import SYSTEM_SCHEMAS

CLIENTS = 8
INTERVAL_SECONDS = 0.01
"""The pause between two searches for locked tables. A wait is measured too short by about that much."""

_OWN_TABLE = "tiphys.rehearsal_writes"
_TABLES = "SELECT table_schema, table_name FROM information_schema.tables WHERE table_type = 'BASE TABLE'"
_LOCKED = """
SELECT DISTINCT object_schema, object_name FROM performance_schema.metadata_locks
JOIN performance_schema.threads ON thread_id = owner_thread_id WHERE object_type = 'TABLE' AND processlist_user = %s
"""


class Wait(NamedTuple):
    """A write that took longer than `INTERVAL_SECONDS`. The times are those of `time.monotonic`."""

    table: Name
    started: float
    ended: float

    @property
    def seconds(self) -> float:
        return self.ended - self.started


@contextmanager
def writing(connect: Callable[[], AbstractContextManager[Connection]], user: str) -> Iterator[list[Wait]]:
    """Write to the tables that `user` locks during the block. The list is complete after the block.

    Raises:
        StepError: A client has failed, so waits may be missing.
    """
    with ExitStack() as stack:
        watcher, *clients = (stack.enter_context(connect()) for _ in range(CLIENTS + 1))
        writers = _Writers(watcher, clients, user)
        stopped = threading.Event()
        with ThreadPoolExecutor(1) as background:
            watching = background.submit(writers.run, stopped)
            try:
                yield writers.waits
            finally:
                stopped.set()
            watching.result()


class _Writers:
    def __init__(self, watcher: Connection, clients: list[Connection], user: str) -> None:
        self.waits: list[Wait] = []
        self._watcher = watcher
        self._user = user
        # An application does not use the tables that the migration creates.
        self._tables = {Name(*row) for row in query(watcher, _TABLES) if row[0] not in ("tiphys", *SYSTEM_SCHEMAS)}
        query(watcher, "CREATE SCHEMA IF NOT EXISTS tiphys")
        query(watcher, f"CREATE TABLE IF NOT EXISTS {_OWN_TABLE} (client BIGINT PRIMARY KEY, value CHAR(36))")
        self._idle: SimpleQueue[Connection] = SimpleQueue()
        for client in clients:
            query(client, f"SET SESSION {NO_CLIENT_LIMITS}, lock_wait_timeout = 31536000")
            query(client, "SET SESSION innodb_lock_wait_timeout = 31536000")
            self._idle.put(client)

    def run(self, stopped: threading.Event) -> None:
        writes: dict[Name, Future[None]] = {}
        with ThreadPoolExecutor(CLIENTS) as pool:
            while not stopped.wait(INTERVAL_SECONDS):
                for table in [table for table, write in writes.items() if write.done()]:
                    writes.pop(table).result()
                locked = {Name(*row) for row in query(self._watcher, _LOCKED, [self._user])} & self._tables
                writes |= {table: pool.submit(self._write, table) for table in locked - writes.keys()}
        for write in writes.values():
            write.result()

    def _write(self, table: Name) -> None:
        client = self._idle.get()
        started = time.monotonic()
        try:
            query(client, "BEGIN")
            with suppress_mysql(
                errorcode.ER_NO_SUCH_TABLE,
                errorcode.ER_BAD_DB_ERROR,
                errorcode.ER_TABLE_DEF_CHANGED,
                errorcode.ER_LOCK_DEADLOCK,
            ):
                # Through a secondary index, the write would take two locks, and could deadlock with the migration.
                query(client, f"SELECT 1 FROM {table.sql} USE INDEX () LIMIT 1 FOR UPDATE")
            query(client, f"REPLACE INTO {_OWN_TABLE} VALUES (CONNECTION_ID(), UUID())")
            query(client, "COMMIT")
        finally:
            self._idle.put(client)
        if (wait := Wait(table, started, time.monotonic())).seconds > INTERVAL_SECONDS:
            self.waits.append(wait)
