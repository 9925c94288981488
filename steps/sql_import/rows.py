"""Inserts the rows of a SQL file over several connections, with bounded memory.

The statements for one table run in the order of the file, on one connection. They are spread over all connections only
if the order cannot matter: they are plain INSERTs of one form, and the first generated no AUTO_INCREMENT value.
Nothing else runs beside statements that depend on other tables.
"""

import re
from collections import Counter, deque
from collections.abc import Callable, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass
from itertools import cycle

lazy import mysql.connector

from steps.clients.mysql.connection import query
from steps.clients.mysql.error_numbers import DEADLOCK
from steps.clients.mysql.tokens import Name
from steps.core.errors import StepError
from steps.sql_import.joining import join_rows
from steps.sql_import.reading.model import MIB, OrderedRows, Rows
from steps.sql_import.statements import StagingSession

TRANSACTION_BYTES = MIB // 2
"""A transaction ends after this much SQL. That is far below the group's limit, even though rows grow in the binlog."""
QUEUED_BYTES = 16 * MIB
ATTEMPTS = 20

_PLAIN_INSERT = re.compile(rb"INSERT\s+INTO\b.{1,8000}?\bVALUES", re.IGNORECASE | re.DOTALL)


@dataclass
class _Table:
    """The load of one table.

    Attributes:
        connection: The connection for statements that must run in order.
        form: The text before the values of the first statement, or None once the statements must run in order.
        first: The first transaction. Its result is whether it generated an AUTO_INCREMENT value.
    """

    connection: int
    form: bytes | None
    first: Future[bool]
    spread: bool = False


class RowLoader:
    """Groups INSERT statements into transactions and runs them in the background. Call `close` in any case.

    Args:
        wait_for_table: Returns when a table has been created.

    Attributes:
        warnings: The number of warnings for each table, such as for a truncated value.
    """

    def __init__(self, sessions: Sequence[StagingSession], wait_for_table: Callable[[Name], None]) -> None:
        self._sessions, self._wait_for_table = sessions, wait_for_table
        self._threads = [ThreadPoolExecutor(1) for _ in sessions]
        self._turns = cycle(range(len(sessions)))
        self._tables: dict[Name, _Table] = {}
        self._queued: deque[tuple[Future[bool], int]] = deque()
        self._batch: list[Rows] = []
        self._batch_bytes = 0
        self._warnings = [Counter[Name]() for _ in sessions]

    @property
    def warnings(self) -> Counter[Name]:
        return sum(self._warnings, Counter())

    def add(self, rows: Rows) -> None:
        """Queue a statement. Block while the queues are full, and raise the error of any earlier statement."""
        if self._batch and rows.name != self._batch[0].name:
            self._submit()
        self._batch.append(rows)
        self._batch_bytes += len(rows.sql) + 200
        if self._batch_bytes >= TRANSACTION_BYTES:
            self._submit()

    def drain(self) -> None:
        """Wait until all statements are committed."""
        if self._batch:
            self._submit()
        self._wait(0)

    def close(self) -> None:
        """Discard the queued statements and wait for the running ones."""
        for wait in (False, True):
            for thread in self._threads:
                thread.shutdown(wait, cancel_futures=True)

    def _wait(self, limit: int) -> None:
        while self._queued and (self._queued[0][0].done() or sum(size for _, size in self._queued) > limit):
            self._queued.popleft()[0].result()

    def _submit(self) -> None:
        batch, size = self._batch, self._batch_bytes
        self._batch, self._batch_bytes = [], 0
        runs_alone = any(isinstance(rows, OrderedRows) for rows in batch)
        if runs_alone:
            self._wait(0)
        form = _common_form(batch) if len(self._sessions) > 1 and not runs_alone else None
        table = self._tables.get(batch[0].name)
        if table and (form is None or form != table.form or table.first.result()):
            if table.spread:
                self._wait(0)
            table.form, table.spread = None, False
        elif table:
            table.spread = True
        number = table.connection if table and not table.spread else next(self._turns)
        future = self._threads[number].submit(self._insert, number, batch, bool(table and table.spread))
        self._tables.setdefault(batch[0].name, _Table(number, form, future))
        self._queued.append((future, max(size, QUEUED_BYTES // 256)))
        self._wait(0 if runs_alone else QUEUED_BYTES)

    def _insert(self, number: int, batch: list[Rows], spread: bool) -> bool:
        """Run one transaction, and return whether it generated an AUTO_INCREMENT value."""
        session = self._sessions[number]
        self._wait_for_table(batch[0].name)
        for attempts_left in reversed(range(ATTEMPTS)):
            query(session.connection, "DO LAST_INSERT_ID(0)")
            try:
                warnings = _start_transaction_with(session, batch)
                break
            except mysql.connector.Error as error:
                if error.errno != DEADLOCK or not attempts_left:
                    raise
        generated = bool(query(session.connection, "SELECT LAST_INSERT_ID()")[0][0])
        if generated and spread:
            raise StepError(
                f"Only some rows of {batch[0].name} have an AUTO_INCREMENT value (near line {batch[0].line}), so they "
                "must be inserted in order. Import the file again with parallel=1."
            )
        query(session.connection, "COMMIT")
        self._warnings[number][batch[0].name] += warnings
        return generated


def _start_transaction_with(session: StagingSession, batch: Sequence[Rows]) -> int:
    """Insert a batch without committing it, and return the number of warnings."""
    joined = join_rows(session, batch)
    query(session.connection, "START TRANSACTION")
    if joined:
        if session.runs_cleanly(joined):
            return 0
        # Singly, an error has its line. Outside strict mode, NULL for a NOT NULL column is also an error only then.
        query(session.connection, "ROLLBACK")
        query(session.connection, "START TRANSACTION")
    return sum(map(session.run, batch))


def _common_form(batch: Sequence[Rows]) -> bytes | None:
    """Return the text before the values, if it is the same in all statements and they are plain INSERTs."""
    found = _PLAIN_INSERT.match(batch[0].sql)
    if found and all(rows.sql.startswith(found[0]) for rows in batch):
        return found[0]
    return None
