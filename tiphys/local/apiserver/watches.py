"""Delivery of committed changes to the clients that are watching each resource."""

import asyncio
import base64
import json
from collections import deque
from collections.abc import Callable
from typing import Any

from tiphys.local.api.registry import Kind
from tiphys.local.apiserver.errors import bad_request
from tiphys.local.apiserver.selectors import Predicate
from tiphys.local.apiserver.store import Change, Record, Store, dump

BACKLOG = 10_000
"""Maximum number of unsent changes per watch. A slower client is disconnected and must start a new watch."""

Renderer = Callable[[Record], bytes]


class Subscription:
    """The queue of pending changes for one watch."""

    def __init__(self, kind: Kind, namespace: str | None):
        self.kind = kind
        self.namespace = namespace
        self.overrun = False
        self._changes: deque[Change] = deque()
        self._ready = asyncio.Event()

    def offer(self, change: Change) -> None:
        """Queue a change if it is in this watch's namespace."""
        if self.namespace and change.new.obj["metadata"].get("namespace", "") != self.namespace:
            return
        if len(self._changes) >= BACKLOG:
            self.overrun = True
        else:
            self._changes.append(change)
        self._ready.set()

    async def take(self, seconds: float) -> list[Change]:
        """Return the queued changes, waiting up to `seconds` if there are none."""
        if not self._changes and not self.overrun:
            self._ready.clear()
            try:
                async with asyncio.timeout(seconds):
                    await self._ready.wait()
            except TimeoutError:
                return []
        changes, self._changes = list(self._changes), deque()
        return changes


class WatchHub:
    """Distributes each change to the subscriptions for its resource."""

    def __init__(self, store: Store):
        self._subscriptions: dict[str, set[Subscription]] = {}
        store.listen(self._on_change)

    def subscribe(self, kind: Kind, namespace: str | None) -> Subscription:
        subscription = Subscription(kind, namespace)
        self._subscriptions.setdefault(kind.qualified, set()).add(subscription)
        return subscription

    def end(self, subscription: Subscription) -> None:
        self._subscriptions.get(subscription.kind.qualified, set()).discard(subscription)

    def _on_change(self, kind: Kind, change: Change) -> None:
        for subscription in self._subscriptions.get(kind.qualified, ()):
            subscription.offer(change)


def event_of(change: Change, selects: Predicate | None, render: Renderer) -> bytes | None:
    """Return the watch event for a change, or None if the object does not match the watch's selectors.

    As in Kubernetes, an object that starts to match is reported as ADDED. An object that no longer matches is reported
    as DELETED, with its new state.
    """
    matched_before = change.old is not None and (selects is None or selects(change.old.obj))
    matches_now = not change.removed and (selects is None or selects(change.new.obj))
    if change.removed and not matched_before:
        return None
    if not matched_before and not matches_now:
        return None
    kind = "DELETED" if not matches_now else "MODIFIED" if matched_before else "ADDED"
    return line(kind, render(change.new))


def line(kind: str, body: bytes) -> bytes:
    return b'{"type":"' + kind.encode() + b'","object":' + body + b"}\n"


def bookmark(kind: Kind, version: int, initial_end: bool = False) -> bytes:
    """Return a BOOKMARK event, which confirms that all changes up to `version` have been sent."""
    meta: dict[str, Any] = {"resourceVersion": str(version), "creationTimestamp": None}
    if initial_end:
        meta["annotations"] = {"k8s.io/initial-events-end": "true"}
    return line("BOOKMARK", dump({"kind": kind.kind, "apiVersion": kind.api_version, "metadata": meta}))


def continue_token(version: int, last: tuple[str, str]) -> str:
    """Return a `continue` token that resumes a list after the object `last`."""
    return base64.urlsafe_b64encode(json.dumps([version, *last]).encode()).decode()


def read_continue(token: str) -> tuple[int, tuple[str, str]]:
    """Decode a `continue` token into the list's resource version and the key of the last object returned.

    Raises:
        ApiError: 400 if the token is malformed.
    """
    try:
        version, namespace, name = json.loads(base64.urlsafe_b64decode(token))
        return int(version), (str(namespace), str(name))
    except ValueError as error:
        raise bad_request(f"continue key is not valid: {error}") from error
