"""Concurrent uploads of small files. Writing thousands of them in sequence would cost one round trip each."""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from threading import BoundedSemaphore
from types import TracebackType

CONNECTIONS = 4
"""Number of concurrent uploads. The same number of files can be queued."""


class SmallFiles:
    """A context manager that writes files in a thread pool and waits for all of them on exit."""

    def __init__(self, write: Callable[[str, bytes], None]) -> None:
        self._write = write
        self._pool = ThreadPoolExecutor(CONNECTIONS)
        self._slots = BoundedSemaphore(2 * CONNECTIONS)
        self._error: BaseException | None = None

    def put(self, name: str, content: bytes) -> None:
        """Queue a file for writing. An error from an earlier file is raised here or on exit."""
        self._slots.acquire()
        if self._error:
            self._slots.release()
            raise self._error
        self._pool.submit(self._put, name, content)

    def _put(self, name: str, content: bytes) -> None:
        try:
            if self._error is None:
                self._write(name, content)
        except BaseException as error:
            self._error = error
        finally:
            self._slots.release()

    def __enter__(self) -> SmallFiles:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, where: TracebackType | None
    ) -> None:
        self._pool.shutdown()
        if error is None and self._error:
            raise self._error
