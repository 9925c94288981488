"""Keep a pod's status up to date in the API server without overwriting changes by other clients.

Each write replaces the whole status, and succeeds only if the pod's `resourceVersion` is unchanged. If another client
sets a condition in the meantime, the write conflicts and is retried with that condition included. If another client
overwrites the kubelet's fields, the kubelet sees the change through its watch and restores them.
"""

import asyncio
import logging
from collections.abc import Callable
from http import HTTPStatus
from typing import Any

from tiphys.local.api.client import Kube, retry_on_conflict
from tiphys.local.api.errors import ApiError, Conflict, Invalid, NotFound
from tiphys.local.api.objects import version_of

log = logging.getLogger(__name__)


class StatusWriter:
    """Keeps one pod's status in the API server up to date. `pod` is the latest known Pod object."""

    def __init__(self, kube: Kube, pod: dict[str, Any], build_status: Callable[[dict[str, Any]], dict[str, Any]]):
        """Create a writer that calls `build_status` with the latest Pod object to get the desired status."""
        self.pod = pod
        self.gone = False
        self._kube = kube
        self._build_status = build_status
        self._dirty = asyncio.Event()
        self._idle = asyncio.Event()

    def observe(self, pod: dict[str, Any]) -> None:
        """Store `pod` if it is newer than the latest known Pod object."""
        if version_of(pod) > version_of(self.pod):
            self.pod = pod
            self.mark()

    def mark(self) -> None:
        """Signal that the pod's status may have changed and should be published again."""
        self._idle.clear()
        self._dirty.set()

    async def flushed(self) -> None:
        """Wait until the current status has been written or the Pod object is gone."""
        if not self.gone:
            self.mark()
            await self._idle.wait()

    async def run(self) -> None:
        """Write status changes until cancelled or the Pod object is gone. Retry while the API server is unavailable."""
        delay = 0.1
        while not self.gone:
            await self._dirty.wait()
            self._dirty.clear()
            try:
                await retry_on_conflict(self._write)
                delay = 0.1
            except NotFound:
                self.gone = True
            except ApiError as error:
                level = logging.ERROR if isinstance(error, Invalid) else logging.INFO
                log.log(level, "status not written yet", extra={"pod": self._name(), "error": str(error)})
                await asyncio.sleep(delay)
                delay = min(delay * 2, 5.0)
                self._dirty.set()
                continue
            if not self._dirty.is_set():
                self._idle.set()
        self._idle.set()

    async def _write(self) -> None:
        pod = self.pod
        status = self._build_status(pod)
        if status == pod.get("status"):
            return
        try:
            self.pod = await self._kube.replace("pods", {**pod, "status": status}, subresource="status")
        except Conflict:
            meta = pod["metadata"]
            current = await self._kube.get("pods", meta["name"], meta["namespace"])
            if current["metadata"]["uid"] != meta["uid"]:
                raise NotFound(
                    HTTPStatus.NOT_FOUND,
                    "NotFound",
                    f"pod {self._name()} was replaced by another pod with the same name",
                ) from None
            self.pod = current
            raise

    def _name(self) -> str:
        return f"{self.pod['metadata']['namespace']}/{self.pod['metadata']['name']}"
