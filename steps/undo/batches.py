"""Applies the inverse row changes in batches. A batch is rolled back and retried if a client holds a lock it needs."""

import threading
from collections import deque
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from itertools import groupby

import mysql.connector

from steps.backups.binlogs.statements.columns import read_column
from steps.clients.mysql.binlog.rows import empty_metadata
from steps.clients.mysql.connection import Connection, query
from steps.clients.mysql.error_numbers import DEADLOCK, LOCK_NOWAIT, LOCK_TIMEOUT, QUERY_INTERRUPTED, suppress_mysql
from steps.clients.mysql.gtid import GtidSet
from steps.clients.mysql.tokens import Cursor, tokenize
from steps.core import polling
from steps.core.errors import StepError, Temporary
from steps.core.threads import in_background
from steps.undo.checks import Checks, Related
from steps.undo.definitions import read_fingerprint
from steps.undo.images import DELETE, INSERT, UPDATE, EventWriter, bitmap, full_image, split_values
from steps.undo.server import IDLE_SECONDS, Server, is_permanent
from steps.undo.staging import Staging, table_map
from steps.undo.store import CHUNK_BYTES, COLUMNS, NetChange, Store, Table, open_database

BATCH_SECONDS = 0.2
"""Target duration of a batch. The batch size is adjusted to meet it, which limits how long clients wait for locks."""
FIRST_BATCH_ROWS = 100
BUSY_SECONDS = 120.0
"""How long a batch is retried while clients hold locks on its rows. After that, the undo stops."""
STALLED_SECONDS = 10
"""`wait_timeout` while batches run. It is short so that the server releases the row locks of a lost pod."""
WATCH_SECONDS = 0.02

_BUSY = frozenset({LOCK_TIMEOUT, DEADLOCK, QUERY_INTERRUPTED, LOCK_NOWAIT})
"""The errors of lock contention. A lock wait that is killed counts as an interrupted query."""
_REJECTED = frozenset({1032, 1062, 1216, 1217, 1451, 1452, 1586, 1761, 1762})
"""MySQL errors for a missing row, a duplicate key and foreign key violations."""
_NO_SUCH_TABLE = frozenset({1049, 1146})
_WAITING = "SELECT 1 FROM performance_schema.data_lock_waits WHERE requesting_thread_id = PS_THREAD_ID({}) LIMIT 1"

_Step = tuple[int, int, bool, bytes, bytes]
"""One row operation: table number, event type, whether to check foreign keys, column bitmaps and row images.

The bitmaps are empty if the images are exactly as they were logged.
"""


class Stopped(StepError):
    """The undo cannot continue, and the current batch was rolled back.

    `conflicts` maps the ID of each conflicting change to the reason for the conflict.
    """

    def __init__(self, message: str, conflicts: dict[int, str] | None = None) -> None:
        super().__init__(message)
        self.conflicts = conflicts or {}


class Applier:
    """Undoes the planned changes.

    Args:
        watcher: A second connection to the primary, used to interrupt a batch that is waiting for a lock.
    """

    def __init__(
        self,
        server: Server,
        watcher: Connection,
        writer: EventWriter,
        store: Store,
        stagings: Sequence[Staging],
        related: Related,
        wanted: GtidSet,
    ) -> None:
        self._server, self._watcher, self._writer, self._store = server, watcher, writer, store
        self._stagings, self._related, self._wanted = stagings, related, wanted
        self._batches = 0
        self._partial = {table.number: PartialRows(table) for table in store.tables if table.altered or table.rules}
        self._drifted: set[int] = set()

    def run(self, most_rows: int, rows_per_second: int, committed: Callable[[Sequence[NetChange]], None]) -> None:
        """Apply all changes that have no conflict, and call `committed` after each batch.

        Raises:
            Stopped: A conflict arose, a table was altered, or rows stayed locked.
        """
        sql = f"SELECT {COLUMNS} FROM changes INDEXED BY in_order WHERE conflict IS NULL ORDER BY level, cycle, tbl, id"
        most_rows = min(most_rows, rows_per_second or most_rows)
        size, returned = min(FIRST_BATCH_ROWS, most_rows), deque[NetChange]()
        self._server.run(f"SET SESSION lock_wait_timeout = 1, wait_timeout = {STALLED_SECONDS}")
        try:
            with closing(self._store.db.execute(sql)) as cursor:
                changes = map(NetChange._make, cursor)
                while batch := self._take(changes, returned, size):
                    for _ in polling.poll(BUSY_SECONDS, interval=0.05):
                        started = polling.now()
                        if self._try(batch):
                            break
                        returned.extendleft(reversed(batch))
                        batch = self._take(changes, returned, size := max(1, len(batch) // 2))
                    else:
                        name = self._store.tables[batch[0].table].name
                        raise Stopped(f"other sessions kept rows of {name} locked for {BUSY_SECONDS:.0f} s")
                    seconds = max(polling.now() - started, 0.001)
                    size = max(1, min(most_rows, 2 * size, int(len(batch) * BATCH_SECONDS / seconds) + 10))
                    committed(batch)
                    self._pause(started + (len(batch) / rows_per_second if rows_per_second else 0))
        finally:
            with suppress(mysql.connector.Error):
                self._server.run("ROLLBACK")
                self._server.run(f"SET SESSION lock_wait_timeout = 5, wait_timeout = {IDLE_SECONDS}")

    def _pause(self, until: float) -> None:
        for _ in polling.poll_until(until, interval=0.02):
            if until - polling.now() > 1:
                self._server.run("DO 0")

    def _take(self, changes: Iterator[NetChange], returned: deque[NetChange], size: int) -> list[NetChange]:
        """Return the next batch of changes.

        Changes that form a dependency cycle are never split across batches. If a cycle does not fit in this batch, the
        whole cycle moves to the next one.
        """
        limit = min(CHUNK_BYTES, self._server.transaction_limit // 4 or CHUNK_BYTES)
        batch: list[NetChange] = []
        used = start = 0
        while change := (returned.popleft() if returned else next(changes, None)):
            if not (change.cycle and batch and change.cycle == batch[-1].cycle):
                start = len(batch)
            batch.append(change)
            used += logged_bytes(change.size, 1, bool(change.cycle))
            if start and (len(batch) > size or used > limit):
                returned.extendleft(reversed(batch[start:]))
                return batch[:start]
        return batch

    def _try(self, batch: list[NetChange]) -> bool:
        """Run one batch as a transaction. Return False if it was rolled back because a client holds a lock."""
        server = self._server
        try:
            server.run("BEGIN")
            # Begin the batch with a row in the progress table, so that later binlog scans recognize it as an undo.
            values = [self._batches + 1, len(batch), str(self._wanted)]
            server.run(f"INSERT INTO {server.progress.sql} VALUES (%s, %s, %s)", values)
            for number in {change.table for change in batch}:
                self._lock_definition(number)
            if conflicts := self._conflicts(batch, locking=True):
                raise Stopped("a row changed during the run", conflicts)
            with self._yielding() as interrupted:
                server.send(self._statements(batch))
            if interrupted:
                server.run("ROLLBACK")
                return False
        except mysql.connector.Error as error:
            if error.errno not in _BUSY | _REJECTED:
                if is_permanent(error):
                    raise Stopped(f"the server rejected a batch with error {error.errno}") from None
                raise
            server.run("ROLLBACK")
            if error.errno in _BUSY:
                return False
            server.run("BEGIN")
            message = f"a row changed during the run, so that the server rejected a batch with error {error.errno}"
            raise Stopped(message, self._conflicts(batch, locking=False)) from None
        try:
            server.run("COMMIT")
        except mysql.connector.Error as error:
            # The COMMIT may have succeeded. The next attempt looks for the batch in the binary log to find out.
            raise Temporary(f"The commit of a batch was not confirmed (error {error.errno}).") from None
        sql = "UPDATE changes SET updated_later = IFNULL(updated_later, 1) WHERE id = ?"
        self._store.db.executemany(sql, [(number,) for number in self._drifted])
        self._batches += 1
        return True

    def _lock_definition(self, number: int) -> None:
        """Hold a table's metadata lock until the batch ends. Raise Stopped if the table was altered after planning."""
        definition = self._store.tables[number].definition
        with suppress_mysql(*_NO_SUCH_TABLE):
            self._server.run(f"SELECT 1 FROM {definition.name.sql} LIMIT 0 FOR UPDATE")
            if read_fingerprint(self._server, definition.name) == definition.fingerprint:
                return
        raise Stopped(f"{definition.name} was altered during the run")

    def _conflicts(self, batch: list[NetChange], *, locking: bool) -> dict[int, str]:
        tables = self._store.tables
        # Skip the conflict check for a batch that only inserts into tables without foreign keys.
        # MySQL itself rejects any duplicate key in such a batch.
        if locking and not any(change.new or tables[change.table].definition.parents for change in batch):
            return {}
        with closing(open_database(":memory:")) as db:
            checks = Checks(self._server, db, self._related, locking=locking)
            self._server.run("SAVEPOINT staging")
            for number in sorted({change.table for change in batch}):
                checks.examine(self._stagings[number], [change for change in batch if change.table == number])
            self._server.run("ROLLBACK TO staging")  # Discard the staged rows. The locks on the live rows are kept.
            checks.resolve()
            self._drifted = checks.drifted
            return dict(db.execute("SELECT change, reason FROM conflicts"))

    @contextmanager
    def _yielding(self) -> Iterator[list[bool]]:
        """Kill any statement in the `with` block that waits for a row lock.

        This imitates NOWAIT, which is not available for the row events that the BINLOG statement applies.
        """
        interrupted: list[bool] = []

        def watch(done: threading.Event) -> None:
            # If this monitoring query fails, `innodb_lock_wait_timeout` still limits the wait.
            with suppress(mysql.connector.Error):
                while not done.wait(WATCH_SECONDS):
                    if query(self._watcher, _WAITING.format(self._server.id)):
                        interrupted.append(True)
                        query(self._watcher, f"KILL QUERY {self._server.id}")
                        return

        with in_background(watch, wait_seconds=None):
            yield interrupted

    def _statements(self, batch: list[NetChange]) -> Iterator[bytes]:
        for (number, kind, checked, columns), steps in groupby(self._steps(batch), lambda step: step[:4]):
            if columns:
                map_body, size = self._partial[number].map_body, self._partial[number].size
            else:
                table = self._store.tables[number]
                map_body, size = table.map_body, len(table.layout.types)
                columns = bitmap(range(size), size) * (2 if kind == UPDATE else 1)
            rows = (step[4] for step in steps)
            yield from self._writer.statements(map_body, kind, size, columns, rows, checked=checked)

    def _step(
        self, number: int, new: bytes | None, old: bytes | None, checked: bool, written: set[int] | None = None
    ) -> _Step:
        """Return the operation that replaces the row `new` with `old`. If `written` is given, it sets only those."""
        kind = UPDATE if old and new else INSERT if old else DELETE
        if written is None and not self._store.tables[number].altered:
            return number, kind, checked, b"", (new or b"") + (old or b"")
        return number, kind, checked, *self._partial[number].encode(new, old, written)

    def _steps(self, batch: list[NetChange]) -> Iterator[_Step]:
        for cycle, group in groupby(batch, lambda change: change.cycle):
            if not cycle:
                for change in group:
                    changed, drifted = self._store.tables[change.table], change.id in self._drifted
                    written = changed.restored(change, guarded_only=drifted) if changed.rules else None
                    yield self._step(change.table, change.new, change.old, True, written)
                continue
            # Changes in a dependency cycle have no valid order, so their rows are replaced without foreign key checks.
            members = list(group)
            new_rows = [(change.table, change.new) for change in members if change.new]
            old_rows = [(change.table, change.old) for change in members if change.old]
            yield from self._rewrite_checked(new_rows)
            yield from (self._step(table, image, None, False) for table, image in new_rows)
            yield from (self._step(table, None, image, False) for table, image in old_rows)
            yield from self._rewrite_checked(old_rows)

    def _rewrite_checked(self, rows: list[tuple[int, bytes]]) -> Iterator[_Step]:
        """Delete and reinsert child rows, with foreign key checks enabled for the insert.

        The checks add the parent rows to the transaction's write set. Otherwise a secondary could apply this batch in
        parallel with a later client transaction that changes a parent row.
        """
        for table, image in rows:
            if self._store.tables[table].definition.parents:
                yield self._step(table, image, None, False)
                yield self._step(table, None, image, True)


def logged_bytes(image_bytes: int, rows: int, in_cycle: bool) -> int:
    """Return an upper bound on the bytes that rows add to a transaction, including event headers and the write set."""
    return 3 * (image_bytes + 500 * rows) if in_cycle else image_bytes + 200 * rows


class PartialRows:
    """Converts the logged row images of a table to images for its live columns.

    The server leaves the other columns of an updated row as they are, and gives those of an inserted row their
    defaults. It computes the hidden columns of functional indexes itself.

    Attributes:
        map_body: The body of a table map event for the live columns, without the table ID.
        size: The number of live columns.
    """

    def __init__(self, table: Table) -> None:
        self._table, self.size = table, len(table.live_columns)
        self._live = [table.live_columns.index(column) for column in table.definition.columns]
        logged = dict(zip(self._live, zip(table.layout.types, table.layout.metadata, strict=True), strict=False))
        types = []
        for at, column in enumerate(table.live_columns):
            code = read_column(Cursor(tokenize(f"c {column.kind}")), "", "").code
            # If the metadata is all zeros, the server compares only the type code. No image has a value for the column.
            types.append(logged.get(at) or (code, empty_metadata(code)))
        self.map_body = table_map(table.map_body[:2], table.name, types, table.live_columns)

    def encode(self, new: bytes | None, old: bytes | None, written: Collection[int] | None) -> tuple[bytes, bytes]:
        """Return the column bitmaps and the images of a row operation that replaces `new` with `old`.

        Args:
            written: Positions of the logged columns that an update writes, or None for all of them.
        """
        key = self._table.key.positions
        bitmaps = images = b""
        for image, positions in ((new, key), (old, range(len(self._live)) if written is None else {*key, *written})):
            if image:
                values = split_values(self._table.layout.columns or (), image)
                bitmaps += bitmap((self._live[at] for at in positions), self.size)
                images += full_image(dict(enumerate(values[at] for at in sorted(positions))))
        return bitmaps, images
