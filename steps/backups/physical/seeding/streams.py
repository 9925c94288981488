"""Wrappers of a physical backup that control when its data is sent, and that share one reading among recipients."""

import threading
from collections import deque
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from itertools import count, islice

from steps.backups.physical.stored import PARAMETERS, PhysicalBackup
from steps.core import polling
from steps.core.log import log

WINDOW_FRAMES = 4
"""Number of frames of one object by which the fastest recipient may be ahead of the slowest."""
LAG_SECONDS = 20.0
"""How long the other recipients wait for one that takes no data."""


class HeldBackup(PhysicalBackup):
    """A physical backup whose data is held back until the event `released` is set.

    In the meantime, the donor sends keep-alives to the cloning server.

    Args:
        only: The name of the one object to hold back. By default, all data is held back.
    """

    def __init__(self, backup: PhysicalBackup, only: str = "") -> None:
        vars(self).update(vars(backup))
        self._backup, self._only, self.released = backup, only, threading.Event()

    def frames(self, name: str, skip: Callable[[int], bool] = lambda chunk: False) -> Iterator[bytes]:
        if name == self._only if self._only else name != PARAMETERS:
            self.released.wait()
        yield from self._backup.frames(name, skip)


@dataclass
class _Reading:
    """One pass over an object.

    Attributes:
        window: The frames that some recipient still needs, each with the number of recipients that have taken it.
            None marks the end of the object.
        dropped: Number of frames that have left the window.
    """

    source: Iterator[bytes]
    window: deque[tuple[bytes | None, int]] = field(default_factory=deque)
    dropped: int = 0
    is_busy: bool = False
    has_failed: bool = False


class SharedBackup(PhysicalBackup):
    """A physical backup whose data objects are downloaded, decrypted and decompressed once for all recipients.

    A recipient that has fallen behind, or that resumes an interrupted clone, reads the rest of an object by itself.

    Attributes:
        recipients: Number of recipients that share the reading. It is lowered if one of them stops taking data.
    """

    def __init__(self, backup: PhysicalBackup) -> None:
        vars(self).update(vars(backup))
        self._backup, self.recipients = backup, 1
        self._objects = {item.name: item for item in backup.recording.objects}
        self._readings: dict[str, _Reading] = {}
        self._changed, self._moved_at = threading.Condition(), polling.now()

    def frames(self, name: str, skip: Callable[[int], bool] = lambda chunk: False) -> Iterator[bytes]:
        item = self._objects.get(name)
        if item is None or any(map(skip, range(item.first_chunk, item.last_chunk + 1))):
            yield from self._backup.frames(name, skip)
            return
        with self._changed:
            reading = self._readings.setdefault(name, _Reading(self._backup.frames(name)))
        for position in count():
            try:
                frame = self._take(reading, position)
            except LookupError:
                yield from islice(self._backup.frames(name), position, None)
                return
            if frame is None:
                return
            yield frame

    def _take(self, reading: _Reading, position: int) -> bytes | None:
        """Return a frame, or None after the last one. Raise LookupError if the shared reading cannot supply it."""
        with self._changed:
            while (index := position - reading.dropped) >= len(reading.window) and not reading.has_failed:
                if not reading.is_busy and len(reading.window) < WINDOW_FRAMES:
                    self._read_next(reading)
                elif not reading.is_busy and polling.now() - self._moved_at > LAG_SECONDS:
                    self.recipients = min(self.recipients, reading.window[0][1])
                    log("clone-recipient-lagging", sharing=self.recipients)
                    self._drop_taken(reading)
                else:
                    self._changed.wait(1)
                    self._drop_taken(reading)
            if index < 0 or reading.has_failed:
                raise LookupError
            frame, taken = reading.window[index]
            reading.window[index] = frame, taken + 1
            self._drop_taken(reading)
            return frame

    def _read_next(self, reading: _Reading) -> None:
        """Add a frame to the window. The lock is released meanwhile, so that objects are read in parallel."""
        reading.is_busy, is_read = True, False
        self._changed.release()
        try:
            frame, is_read = next(reading.source, None), True
        finally:
            self._changed.acquire()
            reading.is_busy, reading.has_failed, self._moved_at = False, not is_read, polling.now()
            self._changed.notify_all()
        reading.window.append((frame, 0))

    def _drop_taken(self, reading: _Reading) -> None:
        while reading.window and reading.window[0][1] >= self.recipients:
            reading.window.popleft()
            reading.dropped += 1
            self._changed.notify_all()
