"""Sends a stored backup to one recipient, stage by stage, over as many connections as the recipient opens.

A recipient creates a missing directory when it creates a file, but not when it renames one (`Clone_Handle::apply_ddl`
in MySQL 9.7). A clone therefore fails with error 1025 if a table moved to a schema that had no file yet. To prevent
that, such a file is announced in its final directory, under a temporary name that its last rename replaces.
"""

import posixpath
import queue
import struct
import threading
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress

from steps.backups.physical import protocol
from steps.backups.physical.frames import object_name
from steps.backups.physical.protocol import DataFile, Kind, Link, Locator, Stage, State
from steps.backups.physical.stored import DDL, DROPPED, FILES, DataObject, PhysicalBackup

KEEPALIVE_SECONDS = 5.0
"""Interval between keep-alives while a connection has nothing to send. A recipient times out after 30 seconds."""
MAX_SENDERS = 8
"""Maximum number of connections that send data to one recipient. This limits the donor's memory use."""
PREFETCH_FRAMES = 4


class _FinishedChunks:
    """The chunks of one stage that a recipient has received completely before it reconnected.

    Args:
        mask: An integer in which bit n is set if chunk n is finished.
    """

    def __init__(self, mask: int) -> None:
        self._mask = mask

    def has(self, chunk: int) -> bool:
        lowest_bit = (self._mask >> chunk) & 1
        return lowest_bit == 1

    def has_all(self, first: int, last: int) -> bool:
        """Return whether every chunk from `first` to `last` is finished, including both."""
        count = last - first + 1
        all_set = (1 << count) - 1
        bits_of_range = (self._mask >> first) & all_set
        return bits_of_range == all_set


class Playback:
    """The state of one clone, shared by all connections of the recipient.

    If the recipient reconnects after losing a connection, a new `Playback` replaces this one.

    Args:
        position: The recipient's locator, which gives its current stage and the chunks that it has already received.

    Attributes:
        sent: Uncompressed bytes of data that the recipient has been sent, or already had.
    """

    def __init__(self, backup: PhysicalBackup, position: Locator) -> None:
        self._backup, self._has_files = backup, position.has_files and position.stage == Stage.FILE_COPY
        self._changed = threading.Condition()
        self._is_cancelled = False
        self._error: Exception | None = None
        self._helpers = self._acknowledged = 0
        self.sent = sum(self._size(item) for item in backup.recording.objects if item.stage < position.stage)
        self._enter(position.stage, position.finished_chunks())

    def attach(self) -> tuple[int, int] | None:
        """Register an additional connection of the recipient.

        Return its task number and the stage that it starts in, or None if the clone has ended.
        """
        with self._changed:
            self._changed.wait_for(lambda: self._is_cancelled or self.stage > Stage.INIT)
            if self._is_cancelled or self.stage == Stage.DONE:
                return None
            self._helpers += 1
            return self._helpers, self.stage

    def acknowledge(self, stage: int) -> None:
        with self._changed:
            self._acknowledged = stage
            self._changed.notify_all()

    def cancel(self, error: Exception | None = None) -> None:
        """Make `play` raise an error in all threads: the first one that was given, or else ConnectionResetError."""
        with self._changed:
            self._error = self._error or error
            self._is_cancelled = True
            self._changed.notify_all()

    def play(self, link: Link, task: int, stage: int) -> None:
        """Send the part of the backup that goes over one of the recipient's connections.

        The first connection (task 0) also sends the file lists and advances the clone to its next stage.
        """
        link.send(protocol.descriptor(Kind.TASK, struct.pack(">III", task, 0, 0)))
        while stage != Stage.DONE:
            if task == 0:
                if not (self._has_files and stage == Stage.FILE_COPY):
                    self._send(link, stage, file_list(self._backup, stage, FILES))
                self._send(link, stage, self._backup.frames(object_name(stage, DROPPED)))
            # Send redo only over the first connection (task 0), which is the one that sent the redo file descriptors.
            if task == 0 or (task < MAX_SENDERS and stage != Stage.REDO_COPY):
                self._send(link, stage, self._data())
            link.send(self._mark(stage, 0))
            if task == 0:
                self._end_stage(link, stage)
                self._send(link, stage, file_list(self._backup, stage + 1, DDL))
                with self._changed:
                    self._released = stage + 1
                    self._changed.notify_all()
            else:
                self._await_next_stage(link, stage)
            stage += 1
            link.send(self._mark(stage, protocol.START))

    def _enter(self, stage: int, finished_chunks: int = 0) -> None:
        self.stage = stage
        self._finished_chunks = _FinishedChunks(finished_chunks)
        self._waiting = 0
        self._released = 0
        self._pending = deque(item for item in self._backup.recording.objects if item.stage == stage)

    def _end_stage(self, link: Link, stage: int) -> None:
        def advance() -> bool:
            if self._acknowledged >= stage and self._waiting == self._helpers:
                self._enter(stage + 1)
                self._changed.notify_all()
            return self.stage > stage

        self._wait(link, stage, advance)

    def _await_next_stage(self, link: Link, stage: int) -> None:
        with self._changed:
            self._waiting += 1
            self._changed.notify_all()
        self._wait(link, stage, lambda: self._released > stage)

    def _wait(self, link: Link, stage: int, is_ready: Callable[[], bool]) -> None:
        while True:
            with self._changed:
                if self._changed.wait_for(lambda: self._is_cancelled or is_ready(), KEEPALIVE_SECONDS):
                    return self._check_cancelled()
            link.send(self._mark(stage, protocol.ACKNOWLEDGE))

    def _check_cancelled(self) -> None:
        if self._is_cancelled:
            raise self._error or ConnectionResetError("the clone was cancelled")

    def _mark(self, stage: int, flags: int) -> bytes:
        return self._backup.recording.stages.get(stage, State(stage))._replace(flags=flags).encode()

    def _size(self, item: DataObject) -> int:
        return self._backup.manifest.files[item.name].data_bytes or 0

    def _data(self) -> Iterator[bytes]:
        """Read the S3 objects of the current clone stage, and yield the data that the recipient does not have yet."""
        pending = self._pending
        finished = self._finished_chunks
        while True:
            try:
                item = pending.popleft()
            except IndexError:
                return
            if finished.has_all(item.first_chunk, item.last_chunk):
                # The recipient has every chunk that this object can contain, so it is not downloaded.
                self._count(self._size(item))
                continue

            # A chunk that the recipient has only in part is not finished, and is sent again from its start.
            unsent = self._size(item)
            for frame in self._backup.frames(item.name, finished.has):
                unsent -= len(frame)
                self._count(len(frame))
                yield frame
            self._count(unsent)  # The skipped frames count as progress too.

    def _count(self, size: int) -> None:
        with self._changed:
            self.sent += size

    def _send(self, link: Link, stage: int, frames: Iterable[bytes]) -> None:
        """Send frames of the backup to the recipient.

        A background thread prefetches the frames from S3. If S3 is slow, keep-alives are sent in the meantime.
        """
        ready: queue.Queue[bytes | Exception | None] = queue.Queue(PREFETCH_FRAMES)
        ended = threading.Event()

        def offer(item: bytes | Exception | None) -> bool:
            while not ended.is_set():
                with suppress(queue.Full):
                    ready.put(item, timeout=1)
                    return True
            return False

        def read_ahead() -> None:
            try:
                if all(map(offer, frames)):
                    offer(None)
            except Exception as error:
                offer(error)

        threading.Thread(target=read_ahead, name="clone prefetch", daemon=True).start()
        try:
            while True:
                self._check_cancelled()
                try:
                    item = ready.get(timeout=KEEPALIVE_SECONDS)
                except queue.Empty:
                    item = protocol.packet(self._mark(stage, protocol.ACKNOWLEDGE))
                if item is None:
                    return
                if isinstance(item, Exception):
                    raise item
                link.send_packets(item)
        finally:
            ended.set()


def file_list(backup: PhysicalBackup, stage: int, part: str) -> Iterator[bytes]:
    """Yield the frames of a list of file descriptors, in which each file is in the directory of its last rename."""
    directories = _later_directories(backup, stage)
    for frame in backup.frames(object_name(stage, part)):
        yield b"".join(_moved(payload, directories) for payload in protocol.payloads(frame)) if directories else frame


def _later_directories(backup: PhysicalBackup, stage: int) -> dict[int, str]:
    """Return the last directory of each file that is renamed after the start of `stage`, by file number."""
    files = (
        DataFile.parse(payload)
        for later in range(stage + 1, Stage.DONE)
        for frame in backup.frames(object_name(later, DDL))
        for payload in protocol.payloads(frame)
    )
    return {
        file.number: posixpath.dirname(file.name)
        for file in files
        if file.flags & protocol.RENAMED and not file.flags & protocol.DELETED
    }


def _moved(payload: memoryview, directories: dict[int, str]) -> bytes:
    file = DataFile.parse(payload)
    directory = directories.get(file.number)
    if directory is None or directory == posixpath.dirname(file.name):
        return protocol.packet(bytes(payload))
    # No table's file has this name, because MySQL encodes a hyphen in a table name as @002d.
    return protocol.packet(protocol.with_file_name(payload, posixpath.join(directory, f"moving-{file.number}.ibd")))
