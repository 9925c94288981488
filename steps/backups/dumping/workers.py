"""The reader threads of a backup and their task queue, which serves the largest tables and chunks first."""

import heapq
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from itertools import count
from threading import Condition

lazy import mysql.connector

from steps.backups.dump_format.json_types import json_columns
from steps.backups.dump_format.key_ranges import KeyRange
from steps.backups.dump_format.layout import Chunk
from steps.backups.dump_format.result_set import Block
from steps.backups.dump_format.row_reader import TableSource, read_rows
from steps.backups.dumping.json_screen import JsonScreen
from steps.backups.dumping.split_table import can_split, is_counted, split_table
from steps.backups.dumping.table_versions import Table, TableLocks, TableVersions, table_changed
from steps.backups.dumping.writer import BackupWriter
from steps.clients.mysql.connection import Connection, refuses_statement, translate_error
from steps.core.errors import StepError

SMALL_TASK_BYTES = 500_000
"""Size above which a reader first releases the locks of its earlier tasks, because the task may take long."""

_TABLE_DEFINITION_CHANGED = 1412


class ReaderStopped(StepError):
    """A reader stopped because another thread failed."""


@dataclass(frozen=True)
class TableTask:
    """A table or partition that has not been split yet. `rows` and `row_bytes` are estimates."""

    source: TableSource
    base: str
    rows: int
    row_bytes: int
    is_transactional: bool

    @property
    def weight(self) -> int:
        """Estimated size in bytes."""
        return self.rows * self.row_bytes


@dataclass(frozen=True)
class ChunkTask:
    """A chunk that is defined by a key range. `counted_rows` is its exact number of rows, if that is known."""

    source: TableSource
    chunk: Chunk
    keys: KeyRange
    weight: int
    counted_rows: int | None = None


Task = TableTask | ChunkTask


class TaskQueue:
    """A thread-safe priority queue of table tasks and the chunk tasks that they are split into.

    `stopped` is set if a thread fails.
    """

    def __init__(self, tasks: list[TableTask]) -> None:
        self._sequence = count()
        self._pending: list[tuple[int, int, Task]] = []
        self._splitting = 0
        self._open_tasks = Counter[Table]()
        self._changed = Condition()
        self.stopped = False
        for task in tasks:
            self.add(task)

    @property
    def is_empty(self) -> bool:
        return not self._pending

    @property
    def unfinished_tables(self) -> list[Table]:
        with self._changed:
            return list(+self._open_tasks)

    def finish(self, task: Task) -> None:
        with self._changed:
            self._open_tasks[task.source.schema, task.source.table] -= 1

    def add(self, task: Task) -> None:
        with self._changed:
            self._open_tasks[task.source.schema, task.source.table] += 1
            heapq.heappush(self._pending, (-task.weight, next(self._sequence), task))
            self._changed.notify()

    def take(self) -> Task | None:
        """Return the largest pending task, or None if all tasks are done or a thread has failed.

        A caller that receives a `TableTask` must call `cut` once it has finished splitting the table.
        """
        with self._changed:
            self._changed.wait_for(lambda: self.stopped or self._pending or not self._splitting)
            if self.stopped or not self._pending:
                return None
            task = heapq.heappop(self._pending)[2]
            self._splitting += isinstance(task, TableTask)
            return task

    def cut(self) -> None:
        """Signal that all chunk tasks of a table have been queued."""
        with self._changed:
            self._splitting -= 1
            self._changed.notify_all()

    def stop(self) -> None:
        """Make all threads stop at their next block of rows."""
        with self._changed:
            self.stopped = True
            self._changed.notify_all()


class Reader:
    """Reads rows over one connection and writes them as chunks.

    Args:
        connection: A connection in the snapshot.
        work: Queue shared by all readers.
        bytes_per_chunk: Approximate chunk size before compression.
        pace: Called with the size of each block of rows. It may sleep to limit the rate.
        where: Name of the source server, for error messages.
        versions: The tables' versions in the snapshot. With them, DDL can run on tables that are not being read.
    """

    def __init__(
        self,
        connection: Connection,
        work: TaskQueue,
        writer: BackupWriter,
        bytes_per_chunk: int,
        pace: Callable[[int], None],
        where: str,
        versions: TableVersions | None = None,
    ) -> None:
        self.connection, self.work, self.writer = connection, work, writer
        self.bytes_per_chunk, self.pace, self.where = bytes_per_chunk, pace, where
        self._locks = TableLocks(connection, versions) if versions else None

    def run(self) -> None:
        """Process tasks until the queue is empty. An error also stops the other readers.

        Raises:
            Temporary: The server or the bucket is unavailable.
            StepError: Rows cannot be read.
        """
        task: Task | None = None
        try:
            while (task := self.work.take()) is not None:
                if self._locks:
                    self._process_beside_ddl(task, self._locks)
                else:
                    self._process(task)
                self.work.finish(task)
            if self._locks and not self.work.stopped:
                self._locks.release()
        except mysql.connector.Error as error:
            self.work.stop()
            context = f"{self.where}, table {task.source.title}" if task else self.where
            raise translate_error(error, context, "of the backup") from error
        except BaseException:
            self.work.stop()
            raise

    def _process_beside_ddl(self, task: Task, locks: TableLocks) -> None:

        table = (task.source.schema, task.source.table)
        if task.weight > SMALL_TASK_BYTES:
            locks.release()
        locks.add(table)
        try:
            self._process(task)
        except mysql.connector.Error as error:
            if error.errno == _TABLE_DEFINITION_CHANGED:
                raise table_changed(table) from error
            if refuses_statement(error):
                locks.release()  # Report DDL as the cause if there was any.
            raise
        locks.release(only_if_due=not self.work.is_empty)

    def _process(self, task: Task) -> None:
        source = task.source
        if isinstance(task, TableTask):
            if can_split(source):
                self._split(task)
                return
            self.work.cut()
        keys = task.keys if isinstance(task, ChunkTask) else source.whole
        screen = JsonScreen(source, keys) if source.json_types and json_columns(source) else None
        rows = self._rows(source, keys, task.counted_rows if isinstance(task, ChunkTask) else None)
        if screen:
            rows = screen.watch(rows)
        if isinstance(task, ChunkTask):
            self.writer.chunk(task.chunk, rows, _keys_for_manifest(source, keys))
            files = [task.chunk.file]
        else:
            files = self.writer.chunks(task.base, rows, self.bytes_per_chunk, _keys_for_manifest(source, keys))
        if screen:
            screen.write_types(self.connection, self.writer, files)

    def _split(self, task: TableTask) -> None:
        ranges = split_table(self.connection, task.source, task.rows, task.row_bytes, self.bytes_per_chunk)
        number, (keys, rows) = 0, next(ranges)
        for next_keys, next_rows in ranges:
            if self.work.stopped:
                raise ReaderStopped("Another connection of this backup failed.")
            counted_rows = rows if task.is_transactional and is_counted(keys) else None
            chunk = Chunk(task.base, number, False)
            self.work.add(ChunkTask(task.source, chunk, keys, rows * task.row_bytes, counted_rows))
            number, keys, rows = number + 1, next_keys, next_rows
        last = ChunkTask(task.source, Chunk(task.base, number, True), keys, rows * task.row_bytes)
        if number:
            self.work.add(last)
        self.work.cut()
        if not number:
            self._process(last)  # Later, the table would have left the server's cache of open tables.

    def _rows(self, source: TableSource, keys: KeyRange, counted_rows: int | None) -> Iterator[Block]:
        if counted_rows:
            # The server compares every row with an upper bound several times, which is slow for a text key.
            blocks = read_rows(self.connection, source, replace(keys, high=()), f" LIMIT {counted_rows}")
        else:
            blocks = read_rows(self.connection, source, keys)
        for block in blocks:
            if self.work.stopped:
                raise ReaderStopped("Another connection of this backup failed.")
            self.pace(len(block.data))
            yield block


def _keys_for_manifest(source: TableSource, keys: KeyRange) -> KeyRange | None:
    """Return the key range to record in the manifest, or None if the rows are not in key order."""
    return keys if source.key else None
