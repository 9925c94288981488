"""Async Kubernetes client for the local platform's own processes.

Steps and kubectl use the official clients. The controllers, kubelet, operator, engine and gateway use this client
because they run on an event loop and keep watches open indefinitely. Objects are plain dicts in the API's format.
"""

import asyncio
import hashlib
import json
import logging
from collections.abc import AsyncIterator, Awaitable, Callable
from http import HTTPStatus
from pathlib import Path
from types import TracebackType
from typing import Any

import aiohttp

from steps.clients.kube.bodies import delete_options, eviction, parse_status
from steps.core.polling import poll
from tiphys.local.api import timestamps
from tiphys.local.api.access import Access, access
from tiphys.local.api.errors import AlreadyExists, ApiError, Conflict, Unreachable, from_status
from tiphys.local.api.registry import by_plural

log = logging.getLogger(__name__)

CONNECT_SECONDS = 10.0
"""How long to keep retrying a failed connection, for example while the API server restarts."""

TRIES = 10
PAUSE_SECONDS = 0.01


class Kube:
    """Kubernetes API client. Use it as an async context manager.

    Refused connections and interrupted reads are retried for `CONNECT_SECONDS`. An interrupted write is not retried.
    It raises `Unreachable`, because the server may or may not have applied it.
    """

    def __init__(self, url: str, token: str | Path, authority: Path | None = None):
        """Create a client without connecting.

        Args:
            token: Bearer token, or the path of a token file. The file is read for each request because it may be
                created or renewed later.
            authority: CA bundle for verifying the server's certificate, or None for plain HTTP.
        """
        self.url = url.rstrip("/")
        self._access = Access(self.url, token, authority)
        self._session: aiohttp.ClientSession | None = None

    @classmethod
    def from_home(cls, home: Path | None) -> Kube:
        """Return a client for the platform in `home`, or an in-cluster client if `home` is None.

        Raises:
            ApiServerUnknown: `home` is None and the process is not running in a pod.
        """
        connection = access(home)
        return cls(connection.url, connection.token, connection.authority)

    async def __aenter__(self) -> Kube:
        # The session has no total timeout because watches are long-lived. Other requests set their own timeouts.
        connector = aiohttp.TCPConnector(limit=0, ssl=self._access.tls() or True)
        self._session = aiohttp.ClientSession(
            timeout=aiohttp.ClientTimeout(total=None, sock_connect=5), connector=connector
        )
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if self._session:
            await self._session.close()
            self._session = None

    async def wait_ready(self, seconds: float = 60.0) -> None:
        """Wait until the API server is ready. Raise Unreachable if it is not ready within `seconds`."""
        attempts = poll(seconds, interval=0.05)
        waiting = False
        async for _ in attempts:
            try:
                await self._call("GET", "/readyz", connect_seconds=0.0)
                return
            except ApiError as error:
                failure = error
            if not waiting and not attempts.expired:
                log.info("api-server-unreachable", extra={"url": self.url})
                waiting = True
        message = f"{self.url} did not respond within {seconds:.0f} s: {failure.message}"
        raise _unreachable(message) from failure

    async def get(self, resource: str, name: str, namespace: str | None = None) -> dict[str, Any]:
        """Return an object by name. Raise NotFound if the object does not exist."""
        return await self._call("GET", by_plural(resource).path(namespace, name))

    async def list(
        self, resource: str, namespace: str | None = None, labels: str | None = None, fields: str | None = None
    ) -> list[dict[str, Any]]:
        """Return the objects that match the label and field selectors, from all namespaces if `namespace` is None."""
        page = await self.list_page(resource, namespace, labels, fields)
        items: list[dict[str, Any]] = page["items"]
        return items

    async def list_page(
        self, resource: str, namespace: str | None = None, labels: str | None = None, fields: str | None = None
    ) -> dict[str, Any]:
        """Return the List object, including the metadata.resourceVersion from which a watch can start."""
        kind = by_plural(resource)
        query = _query(labelSelector=labels, fieldSelector=fields)
        page = await self._call("GET", kind.path(namespace), query=query)
        for item in page["items"]:
            # Add `apiVersion` and `kind`, which Kubernetes omits from list items.
            item.setdefault("apiVersion", kind.api_version)
            item.setdefault("kind", kind.kind)
        return page

    async def create(self, resource: str, obj: dict[str, Any]) -> dict[str, Any]:
        """Create an object in the namespace given in its metadata, and return the stored object.

        Raises:
            AlreadyExists: The name is already in use.
            Invalid: The object failed validation.
        """
        namespace = obj.get("metadata", {}).get("namespace")
        return await self._call("POST", by_plural(resource).path(namespace), body=obj)

    async def replace(self, resource: str, obj: dict[str, Any], subresource: str | None = None) -> dict[str, Any]:
        """Replace an object, or its status if `subresource` is "status", and return the stored object.

        Raises:
            Conflict: metadata.resourceVersion is set and out of date. Read the object again and retry.
        """
        meta = obj["metadata"]
        path = by_plural(resource).path(meta.get("namespace"), meta["name"], subresource)
        return await self._call("PUT", path, body=obj)

    async def patch(
        self,
        resource: str,
        name: str,
        patch: dict[str, Any],
        namespace: str | None = None,
        subresource: str | None = None,
    ) -> dict[str, Any]:
        """Apply a JSON merge patch (RFC 7396) and return the result. Null removes a key, and lists are replaced.

        Include metadata.resourceVersion in the patch to get a `Conflict` if the object has changed since it was read.
        """
        path = by_plural(resource).path(namespace, name, subresource)
        return await self._call("PATCH", path, body=patch, content_type="application/merge-patch+json")

    async def delete(
        self,
        resource: str,
        name: str,
        namespace: str | None = None,
        grace: int | None = None,
        propagation: str | None = None,
        uid: str | None = None,
    ) -> None:
        """Request deletion of an object. Finalizers and a pod's grace period can delay its removal.

        Args:
            resource: Plural resource name, such as "pods".
            grace: Grace period for a pod, in seconds. With 0, the pod is removed immediately.
            propagation: Background (the default), Foreground or Orphan.
            uid: If set, delete the object only if it has this UID.

        Raises:
            NotFound: The object does not exist.
            Conflict: The object has a different UID.
        """
        options = delete_options(grace, propagation, uid=uid)
        await self._call("DELETE", by_plural(resource).path(namespace, name), body=options)

    async def evict(self, name: str, namespace: str) -> None:
        """Evict a pod through the Eviction API.

        Raises:
            TooManyRequests: A PodDisruptionBudget currently blocks the eviction.
        """
        await self._call("POST", by_plural("pods").path(namespace, name, "eviction"), body=eviction(namespace, name))

    async def event(
        self,
        involved_object: dict[str, Any],
        reason: str,
        message: str,
        kind: str = "Normal",
        component: str = "tiphys",
    ) -> None:
        """Record an Event, or increment the count of an identical Event. Failures are logged, not raised.

        Args:
            involved_object: Subject of the Event. It must have apiVersion, kind and metadata.
            reason: Short machine-readable reason in CamelCase.
            kind: Event type, Normal or Warning. Oracle's operator also uses Error.
            component: Name of the reporting component.
        """
        meta = involved_object["metadata"]
        namespace = meta.get("namespace") or "default"
        now = timestamps.now()
        seed = "\0".join([meta.get("uid", ""), involved_object["kind"], reason, message, kind, component])
        name = f"{meta['name'][:200]}.{hashlib.sha256(seed.encode()).hexdigest()[:16]}"
        new = {
            "apiVersion": "v1",
            "kind": "Event",
            "metadata": {"name": name, "namespace": namespace},
            "involvedObject": {
                "apiVersion": involved_object["apiVersion"],
                "kind": involved_object["kind"],
                "name": meta["name"],
                "namespace": meta.get("namespace", ""),
                "uid": meta.get("uid", ""),
                "resourceVersion": meta.get("resourceVersion", ""),
            },
            "reason": reason,
            "message": message[:1024],
            "type": kind,
            "count": 1,
            "firstTimestamp": now,
            "lastTimestamp": now,
            "source": {"component": component},
            "reportingComponent": component,
            "reportingInstance": component,
        }
        try:
            try:
                await self.create("events", new)
            except AlreadyExists:
                existing = await self.get("events", name, namespace)
                update = {"count": int(existing.get("count") or 1) + 1, "lastTimestamp": now}
                await self.patch("events", name, update, namespace)
        except ApiError as error:
            log.warning("event-recording-failed", extra={"reason": reason, "error": str(error)})

    async def watch(
        self,
        resource: str,
        namespace: str | None = None,
        labels: str | None = None,
        fields: str | None = None,
        resource_version: str | None = None,
        timeout_seconds: int = 300,
    ) -> AsyncIterator[dict[str, Any]]:
        """Yield the watch events ({"type", "object"}) after `resource_version` until the server closes the stream.

        Raises:
            Gone: The resource version is too old. List the objects again to get a current one.
        """
        query = _query(
            labelSelector=labels,
            fieldSelector=fields,
            resourceVersion=resource_version,
            watch="1",
            allowWatchBookmarks="true",
            timeoutSeconds=str(timeout_seconds),
        )
        url = self.url + by_plural(resource).path(namespace)
        try:
            async with self._open_session().get(
                url,
                params=query,
                headers=self._headers(),
                timeout=aiohttp.ClientTimeout(total=None, sock_read=timeout_seconds + 30),
            ) as response:
                if response.status >= 400:
                    raise await _error(response)
                # Split the lines manually, because a large Workflow would exceed the buffer limit of `readline()`.
                remainder = b""
                async for chunk in response.content.iter_any():
                    *lines, remainder = (remainder + chunk).split(b"\n")
                    for line in lines:
                        event: dict[str, Any] = json.loads(line)
                        if event["type"] == "ERROR":
                            raise from_status(event["object"])
                        yield event
        except (aiohttp.ClientError, OSError, TimeoutError) as error:
            raise _unreachable(f"the watch on {resource} at {self.url} was interrupted: {error!r}") from error

    def _open_session(self) -> aiohttp.ClientSession:
        if self._session is None:
            raise RuntimeError("Kube must be used inside an 'async with' block")
        return self._session

    def _headers(self) -> dict[str, str]:
        try:
            return self._access.headers()
        except FileNotFoundError as error:
            raise _unreachable(
                f"the token file {self._access.token} does not exist because the API server has not started yet"
            ) from error

    async def _call(
        self,
        method: str,
        path: str,
        body: dict[str, Any] | None = None,
        query: dict[str, str] | None = None,
        content_type: str = "application/json",
        connect_seconds: float = CONNECT_SECONDS,
    ) -> dict[str, Any]:
        data = None if body is None else json.dumps(body).encode()
        failure: Exception
        async for _ in poll(connect_seconds, interval=0.1):
            try:
                async with self._open_session().request(
                    method,
                    self.url + path,
                    params=query,
                    data=data,
                    headers=self._headers() | {"Content-Type": content_type},
                    timeout=aiohttp.ClientTimeout(total=60),
                ) as response:
                    if response.status >= 400:
                        raise await _error(response)
                    if response.content_type != "application/json":
                        return {"text": await response.text()}
                    document: dict[str, Any] = await response.json()
                    return document
            except aiohttp.ClientConnectorError as error:
                failure = error
                message = f"cannot connect to the API server at {self.url}: {error}"
            except (aiohttp.ClientError, OSError, TimeoutError) as error:
                failure = error
                message = f"{method} {path} was interrupted before a response arrived: {error!r}"
                if method != "GET":
                    break
        raise _unreachable(message) from failure


async def _error(response: aiohttp.ClientResponse) -> ApiError:
    return from_status({"code": response.status, **parse_status(await response.read())})


def _unreachable(message: str) -> Unreachable:
    return Unreachable(HTTPStatus.SERVICE_UNAVAILABLE, "Unreachable", message)


def _query(**values: str | None) -> dict[str, str]:
    return {key: value for key, value in values.items() if value is not None}


async def retry_on_conflict[T](change: Callable[[], Awaitable[T]]) -> T:
    """Call `change`, retrying if another client modifies the object between the read and the write.

    The official Kubernetes package has an equivalent helper, but importing that helper loads the package's whole async
    client, which takes 0.3 s and 26 MB of memory.

    Args:
        change: Function that reads the object and writes it back with the resource version that it read.

    Raises:
        Conflict: Every attempt conflicted with another write.
    """
    for _ in range(TRIES - 1):
        try:
            return await change()
        except Conflict:
            await asyncio.sleep(PAUSE_SECONDS)
    return await change()
