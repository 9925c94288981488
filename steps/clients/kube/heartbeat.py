"""The thread with which a step verifies that its pod still exists, and reports that it is still working."""

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import cached_property, partial
from http import HTTPStatus

from steps.clients.kube.api import open_connection
from steps.clients.kube.bodies import parse_status
from steps.clients.kube.connection import CONNECT_SECONDS, Connection, NoAnswer, read_body
from steps.core import polling
from steps.core.activity import take_activity
from steps.core.documents import lookup
from steps.core.errors import StepError
from steps.core.fence import Fence, Presence, fenced
from steps.core.log import log
from steps.core.own_pod import OwnPod
from steps.core.threads import in_background

VERIFY_SECONDS = 5.0
REPORT_SECONDS = 600.0
"""Interval of the event `step-active`."""


@contextmanager
def heartbeat(pod: OwnPod, release: Callable[[], None] | None = None) -> Iterator[None]:
    """Run the thread, and fence the clients, until the block ends. See `Fence` for `release`."""
    fence = Fence(_PodReader(pod).look, release=release)
    with in_background(partial(_beat, fence)), fenced(fence):
        yield


def _beat(fence: Fence, stopped: threading.Event) -> None:
    reported_at = polling.now()
    while not stopped.wait(VERIFY_SECONDS):
        fence.verify()
        is_due = polling.now() - reported_at >= REPORT_SECONDS
        if is_due and take_activity():
            log("step-active")
            reported_at = polling.now()


class _PodReader:
    def __init__(self, pod: OwnPod) -> None:
        self._pod = pod

    @cached_property
    def _connection(self) -> Connection:
        return open_connection()

    def look(self) -> Presence:
        path = f"/api/v1/namespaces/{self._pod.namespace}/pods/{self._pod.name}"
        # Repeat a request that fails at once, because the server may have closed the pooled connection.
        for _ in polling.poll(0.1, interval=0.1):
            try:
                response = self._connection.request("GET", path, seconds=CONNECT_SECONDS, retry=False)
                return self._presence(response.status, read_body(response))
            except NoAnswer, StepError:
                continue
        return Presence.UNKNOWN

    def _presence(self, status: int, body: bytes) -> Presence:
        document = parse_status(body)
        uid = lookup(document, "metadata", "uid")
        if status == HTTPStatus.OK and uid:
            return Presence.EXISTS if uid == self._pod.uid else Presence.GONE
        # A proxy in front of an unavailable API server can also answer with 404.
        if status == HTTPStatus.NOT_FOUND and document.get("reason") == "NotFound":
            return Presence.GONE
        if status == HTTPStatus.UNAUTHORIZED:
            return Presence.REJECTED
        # A custom account may lack the permission. Its token was accepted, so its pod exists.
        return Presence.EXISTS if status == HTTPStatus.FORBIDDEN else Presence.UNKNOWN
