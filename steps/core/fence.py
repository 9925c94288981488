"""Keeps a step that has been replaced from sending further requests.

A step on a lost node is replaced by deleting its pod, but its process may still run and regain the network. The clients
therefore verify that the pod exists before they use a connection that could have been cut off.
"""

import math
import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from enum import Enum, auto
from typing import NoReturn

from steps.core import polling
from steps.core.errors import Temporary
from steps.core.log import log

TRUST_SECONDS = 15.0
"""Time for which a confirmation of the pod is valid. A node must be silent for much longer to count as lost."""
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
    try:
        log("step-replaced")
    finally:
        os._exit(Temporary.exit_code)


class Fence:
    """Calls `end` if `look` shows that the pod is gone. Any thread may use it."""

    def __init__(self, look: Callable[[], Presence], end: Callable[[], NoReturn] = _exit) -> None:
        self._look = look
        self._end = end
        self._confirmed_at = polling.now()
        self.is_rejected = False

    def verify(self) -> None:
        """Ask for the pod. Return if it exists, or if the API server is unavailable, which must not end a step."""
        for _ in polling.poll(REJECTED_SECONDS, interval=1.0):
            asked_at = polling.now()
            presence = self._look()
            self.is_rejected = presence in (Presence.REJECTED, Presence.GONE)
            if presence is Presence.EXISTS:
                self._confirmed_at = asked_at
            if not self.is_rejected:
                return
            if presence is Presence.GONE:
                break
        self._end()

    def verify_after_gap(self, last_request: float) -> None:
        """Verify the pod, unless a recent confirmation or request shows that the network was not cut off."""
        gap = polling.now() - max(self._confirmed_at, last_request)
        if self.is_rejected or gap > TRUST_SECONDS:
            self.verify()


_fence: Fence | None = None


@contextmanager
def fenced(fence: Fence) -> Iterator[None]:
    """Apply a fence to all clients of the process until the block ends."""
    global _fence
    _fence = fence
    try:
        yield
    finally:
        _fence = None


NEW_CONNECTION = -math.inf


def before_request(last_request: float = NEW_CONNECTION) -> float:
    """Exit if the step has been replaced. Otherwise return the `last_request` for the connection's next request.

    Call this after connecting. A check before that could fail during a partition that ends in time for the request.
    """
    if fence := _fence:
        fence.verify_after_gap(last_request)
    return polling.now()
