"""Creates the tables of a SQL file in the background. Those of one schema are created in order, on one connection."""

from collections import deque
from collections.abc import Sequence
from concurrent.futures import Future, ThreadPoolExecutor

from steps.clients.mysql.tokens import Name
from steps.sql_import.reading.model import Create
from steps.sql_import.statements import StagingSession

MAX_QUEUED = 200


class TableCreator:
    """Runs CREATE TABLE statements. Call `close` in any case."""

    def __init__(self, sessions: Sequence[StagingSession]) -> None:
        self._sessions = sessions
        self._threads = [ThreadPoolExecutor(1) for _ in sessions]
        self._connections: dict[str, int] = {}
        self._creations: dict[Name, Future[int]] = {}
        self._queued: deque[Future[int]] = deque()

    def add(self, table: Create) -> None:
        """Queue a statement. Block while the queue is full."""
        number = self._connections.setdefault(table.name.schema, len(self._connections) % len(self._sessions))
        self._creations[table.name] = self._threads[number].submit(self._sessions[number].run, table)
        self._queued.append(self._creations[table.name])
        self.wait(MAX_QUEUED)

    def has_tables_in(self, schema: str) -> bool:
        return schema in self._connections

    def wait_for(self, table: Name) -> None:
        """Wait until a table exists. Any thread may call this."""
        self._creations[table].result()

    def wait(self, limit: int = 0) -> None:
        """Wait until at most `limit` statements are left, and raise the error of any that has failed."""
        while self._queued and (self._queued[0].done() or len(self._queued) > limit):
            self._queued.popleft().result()

    def close(self) -> None:
        """Discard the queued statements and wait for the running ones."""
        for thread in self._threads:
            thread.shutdown(cancel_futures=True)
