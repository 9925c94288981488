"""Keeps a step that has been replaced from sending further requests.

A step on a lost node is replaced by deleting its pod, but its process may still run and regain the network. The clients
therefore verify that the pod exists before they use a connection that could have been cut off.

A step that does not reach the API server cannot tell an outage from a partition in which it is replaced. If it changes
a cluster, it therefore has a lease, which each confirmation renews, and exits when that expires. It does not pause,
because it must give up its locks, and only a new attempt can find out what has happened without them.
"""

import math
import os
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from enum import Enum, auto
from typing import NoReturn

from steps.core import polling
from steps.core.errors import Temporary
from steps.core.log import log

TRUST_SECONDS = 15.0
"""Time for which a confirmation of the pod is valid. A node must be silent for much longer to count as lost."""
LEASE_SECONDS = 30.0
"""Time for which a step may change a cluster after a confirmation. It must be over before a step counts as lost."""
REJECTED_SECONDS = 60.0
"""Time for which a step waits with a rejected token before it exits."""


class Presence(Enum):
    """The API server's answer to a request for the step's own pod.

    Kubernetes rejects the token of a deleted pod, but a failing API server can also reject a valid one.
    """

    EXISTS = auto()
    GONE = auto()
    REJECTED = auto()
    UNKNOWN = auto()


def _exit() -> NoReturn:
    """End all threads without any cleanup, which could undo the successor's work."""
    os._exit(Temporary.exit_code)


_is_exempt = ContextVar("is_exempt", default=False)


class Fence:
    """Calls `end` if `look` shows that the pod is gone, or if the lease has expired. Any thread may use it.

    Args:
        release: Gives up what the step holds when its lease has expired. Without it, the step has no lease.
    """

    def __init__(
        self,
        look: Callable[[], Presence],
        end: Callable[[], NoReturn] = _exit,
        release: Callable[[], None] | None = None,
    ) -> None:
        self._look = look
        self._end = end
        self._release = release
        self._confirmed_at = polling.now()
        self._is_rejected = False
        self._has_made_request = False
        self._ending = threading.Lock()

    def verify(self) -> None:
        """Ask for the pod. Return if it exists, or if the API server is unavailable and no lease has expired."""
        for _ in polling.poll(REJECTED_SECONDS, interval=1.0):
            asked_at = polling.now()
            presence = self._look()
            self._is_rejected = presence in (Presence.REJECTED, Presence.GONE)
            if presence is Presence.GONE:
                break
            if presence is Presence.EXISTS:
                self._confirmed_at = max(self._confirmed_at, asked_at)
            if self._release and self._has_expired():
                self._end_after(self._release)
            if not self._is_rejected:
                return
        self._end_after(lambda: log("step-replaced"))

    def verify_after_gap(self, last_request: float) -> None:
        """Verify the pod, unless a recent confirmation or request shows that the network was not cut off."""
        if _is_exempt.get():
            return
        self._has_made_request = True
        gap = polling.now() - max(self._confirmed_at, last_request)
        if self._is_rejected or gap > TRUST_SECONDS or (self._release and self._has_expired()):
            self.verify()
        self.wait_if_ending()

    def wait_if_ending(self) -> None:
        """Keep this thread from doing anything more if another one is ending the step."""
        if self._ending.locked():
            with self._ending:
                pass

    def _has_expired(self) -> bool:
        """A new pod can wait a long time for its network. It needs no lease before its first request."""
        return self._has_made_request and polling.now() - self._confirmed_at > LEASE_SECONDS

    def _end_after(self, last_action: Callable[[], None]) -> NoReturn:
        with self._ending:
            try:
                last_action()
            finally:
                self._end()


_fence: Fence | None = None


@contextmanager
def fenced(fence: Fence) -> Iterator[None]:
    """Apply a fence to all clients of the process until the block ends."""
    global _fence
    _fence = fence
    try:
        yield
    finally:
        # The release makes the step's statements fail, but that error must not become its exit code.
        fence.wait_if_ending()
        _fence = None


@contextmanager
def unfenced() -> Iterator[None]:
    """Let this thread send requests while the step ends. It must only release what the step itself holds."""
    with _is_exempt.set(True):
        yield


NEW_CONNECTION = -math.inf


def before_request(last_request: float = NEW_CONNECTION) -> float:
    """Exit if the step may have been replaced. Otherwise return the `last_request` for the connection's next request.

    Call this after connecting. A check before that could fail during a partition that ends in time for the request.
    """
    if fence := _fence:
        fence.verify_after_gap(last_request)
    return polling.now()
