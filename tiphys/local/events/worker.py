"""Creates each accepted Workflow exactly once, retrying for as long as necessary.

Argo Events sends an event to the dead letter trigger when its retries are exhausted, regardless of the error. In this
worker, only requests that the API server rejects use up retries. The worker retries indefinitely while the server is
unreachable or reports a temporary error. If a trigger has no dead letter trigger, rejected requests are also retried
indefinitely, unless the Workflow's name is already in use. An event that expires meanwhile becomes a dead letter.
"""

import asyncio
import hashlib
import logging
import math
import secrets
import time
from dataclasses import dataclass
from functools import partial
from typing import Any

from steps.runbooks.reap.dead_letters import EXPIRED, EXPIRED_REASON
from tiphys.local.api.client import Kube
from tiphys.local.api.errors import AlreadyExists, ApiError
from tiphys.local.events.delivery import Backoff, RateLimiter
from tiphys.local.events.store import PendingWorkflow, Store, fingerprint

log = logging.getLogger(__name__)

AT_ONCE = 8
"""Maximum number of concurrent create requests."""
BUS_MESSAGES = 50_000
"""The number of events that Argo Events keeps by default."""
FIRST_PAUSE, LONGEST_PAUSE = 0.1, 15.0
"""Initial and maximum delay between attempts to create a Workflow, in seconds."""


NOT_NOW = (408, 429)
"""HTTP status codes below 500 that indicate a temporary error."""


@dataclass(frozen=True)
class Failure:
    """A failed attempt to create a Workflow or a dead letter.

    Attributes:
        reason: Error message from the API server.
        is_permanent: Whether the server rejected the request. If so, a retry is unlikely to succeed.
        is_taken: Whether a different Workflow already has the name. If so, a retry cannot succeed.
    """

    reason: str
    is_permanent: bool
    is_taken: bool = False


def _is_expired(pending: PendingWorkflow) -> bool:
    return bool(time.time() > pending.delivery.get("expires", math.inf))


class Worker:
    def __init__(self, kube: Kube, store: Store):
        self._kube = kube
        self._store = store
        self._wake = asyncio.Event()
        self._slots = asyncio.Semaphore(AT_ONCE)
        self._busy: dict[int, asyncio.Task[None]] = {}
        self._rate_limiters: dict[tuple[str, ...], tuple[Any, RateLimiter]] = {}
        self._letters: set[asyncio.Task[None]] = set()
        self._routes: dict[str, asyncio.Lock] = {}

    def write_letter(self, route: str, letter: dict[str, Any], delivery: dict[str, Any]) -> None:
        """Create the dead letter of a rejected event. It waits only in memory, because the caller has the reason."""
        letter["metadata"].setdefault("name", letter["metadata"].pop("generateName", "") + secrets.token_hex(5))
        pending, retries = PendingWorkflow(0, letter, None, delivery), Backoff.of(delivery.get("retryStrategy"))

        async def write() -> None:
            async with self._routes.setdefault(route, asyncio.Lock()):  # The routes take turns, as in Argo Events.
                await self._create_with_retries("configmaps", letter, pending, retries)

        if len(self._letters) < BUS_MESSAGES:
            self._letters.add(task := asyncio.create_task(write()))
            task.add_done_callback(self._letters.discard)

    def wake(self) -> None:
        self._wake.set()

    async def run(self) -> None:
        self._wake.set()
        try:
            while True:
                await self._wake.wait()
                self._wake.clear()
                for pending in self._store.waiting():
                    if pending.identity not in self._busy:
                        task = asyncio.create_task(self._deliver(pending))
                        self._busy[pending.identity] = task
                        task.add_done_callback(partial(self._ended, pending.identity))
        finally:
            for task in [*self._busy.values(), *self._letters]:
                task.cancel()

    def _ended(self, identity: int, task: asyncio.Task[None]) -> None:
        del self._busy[identity]
        if not task.cancelled() and (error := task.exception()):
            log.error("workflow-creation-failed", extra={"error": repr(error)})
            asyncio.get_running_loop().call_later(LONGEST_PAUSE, self.wake)

    async def _deliver(self, pending: PendingWorkflow) -> None:
        meta, started = pending.workflow["metadata"], time.monotonic()
        retries = pending.delivery.get("retryStrategy") if pending.dead_letter else None
        failure = await self._create_with_retries(
            "workflows", pending.workflow, pending, Backoff.of(retries) if pending.dead_letter else None
        )
        if failure is None:
            await self._store.created(pending.identity)
            seconds = round(time.monotonic() - started, 3)
            log.info("workflow-created", extra={"workflow": meta["name"], "seconds": seconds})
            return
        if pending.dead_letter is None:
            log.error("workflow-name-taken", extra={"workflow": meta["name"], "error": failure.reason})
            await self._store.refused(pending.identity)
            return
        dead_letter = dict(pending.dead_letter)
        if _is_expired(pending):
            dead_letter["data"] = dead_letter["data"] | {EXPIRED: "true"}
        # Use a deterministic name, so that a retry after a crash does not create a second dead letter.
        suffix = hashlib.sha256(f"{pending.identity} {meta['namespace']} {meta['name']}".encode()).hexdigest()[:10]
        dead_letter["metadata"] = {
            "name": f"{dead_letter['metadata'].get('generateName', '')}{suffix}",
            **dead_letter["metadata"],
        }
        dead_letter["metadata"].pop("generateName", None)
        details = {"workflow": meta["name"], "letter": dead_letter["metadata"]["name"], "error": failure.reason}
        letter_failure = await self._create_with_retries(
            "configmaps", dead_letter, pending, Backoff.of(pending.delivery.get("letterRetries"))
        )
        if letter_failure is not None:
            log.error("event-lost", extra={**details, "why": letter_failure.reason})
        else:
            log.error("dead-letter-written", extra=details)
        await self._store.refused(pending.identity)

    async def _create_with_retries(
        self, resource: str, obj: dict[str, Any], pending: PendingWorkflow, limit: Backoff | None
    ) -> Failure | None:
        """Create an object, retrying on failure.

        Args:
            resource: Plural resource name.
            limit: Retry strategy for rejected requests, or None to retry indefinitely.

        Returns:
            The last failure, or None if the object now exists.
        """
        meta = obj["metadata"]
        pause, pauses = FIRST_PAUSE, limit.pauses() if limit else None
        while True:
            await self._limit_rate(pending)
            if resource == "workflows" and _is_expired(pending):
                return Failure(EXPIRED_REASON, is_permanent=True)
            labels = {**meta.get("labels", {}), "events.argoproj.io/action-timestamp": str(int(time.time() * 1000))}
            async with self._slots:
                failure = await self._create(resource, {**obj, "metadata": {**meta, "labels": labels}})
            if failure is None or (failure.is_taken and pauses is None):
                return failure
            wait = pause
            if failure.is_permanent and pauses is not None:
                try:
                    wait = next(pauses)
                except StopIteration:
                    return failure
            log.warning(
                "workflow-creation-delayed",
                extra={"object": f"{resource}/{meta['name']}", "pause": wait, "error": failure.reason},
            )
            await asyncio.sleep(wait)
            pause = min(pause * 2, LONGEST_PAUSE)

    async def _limit_rate(self, pending: PendingWorkflow) -> None:
        meta, limit = pending.workflow["metadata"], pending.delivery.get("rateLimit")
        labels = meta.get("labels", {})
        trigger_key = (
            meta["namespace"],
            *(labels.get(f"events.argoproj.io/{label}", "") for label in ("sensor", "trigger")),
        )
        if limit is not None:
            if trigger_key not in self._rate_limiters or self._rate_limiters[trigger_key][0] != limit:
                self._rate_limiters[trigger_key] = (limit, RateLimiter.of(limit))
            await asyncio.sleep(self._rate_limiters[trigger_key][1].wait(time.monotonic()))

    async def _create(self, resource: str, body: dict[str, Any]) -> Failure | None:
        """Try once to create an object. Return the failure, or None on success."""
        try:
            await self._kube.create(resource, body)
        except AlreadyExists as error:
            return await self._compare_existing(resource, body, str(error))
        except ApiError as error:
            return Failure(str(error), 400 <= error.status < 500 and error.status not in NOT_NOW)
        return None

    async def _compare_existing(self, resource: str, body: dict[str, Any], reason: str) -> Failure | None:
        """Compare `body` with the existing object of the same name. Return None if they match, or else a `Failure`.

        A match means that an earlier attempt already created the object, for example just before a crash.
        """
        if resource != "workflows":
            return None
        try:
            existing = await self._kube.get(resource, body["metadata"]["name"], body["metadata"]["namespace"])
        except ApiError as error:
            return Failure(str(error), False)
        return None if fingerprint(existing) == fingerprint(body) else Failure(reason, True, is_taken=True)
