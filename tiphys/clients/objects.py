"""A Kubernetes client that reads, applies and deletes objects of any kind, using API discovery."""

import contextlib
import json
import signal
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any
from urllib.parse import quote

from steps.clients.kube.api import Object
from steps.clients.kube.bodies import delete_options, without_empty
from steps.clients.kube.errors import Conflict, Forbidden, NotFound
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.core import polling
from tiphys.clients.user import Address, UserClient
from tiphys.errors import Busy, ToolError

MANAGER = "tiphys"
"""Field manager name for server-side apply."""
RETRY_DELAYS = (0.2, 0.5, 1.0, 2.0, 4.0, 8.0)
"""Delay before each retry, in seconds."""
_RETRY_SECONDS = 30.0
"""Time after which no retry starts. `Connection` may already have waited as long as the API server asked."""
APPLY = "application/apply-patch+yaml"


class UnknownKind(ToolError):
    """The API server does not serve the requested kind."""


@dataclass(frozen=True)
class Resource:
    """An API resource, as reported by discovery.

    Attributes:
        root: Path of the API group and version, such as ``/apis/apps/v1``.
        plural: Resource name in URL paths.
    """

    root: str
    plural: str
    namespaced: bool
    kind: str
    verbs: frozenset[str]

    @property
    def group(self) -> str:
        """The API group, or "" for the core group."""
        return self.root.split("/")[2] if self.root.startswith("/apis/") else ""

    def path(self, namespace: str, name: str = "") -> str:
        """Return the URL path of an object, or of the collection if `name` is empty."""
        prefix = f"{self.root}/namespaces/{namespace}" if self.namespaced else self.root
        return f"{prefix}/{self.plural}" + (f"/{quote(name)}" if name else "")


class ObjectClient(UserClient):
    """A client that also handles objects of any kind, and retries if the API server is busy."""

    def __init__(self, where: Address):
        super().__init__(where)
        self._resources: dict[str, list[Resource]] = {}
        self._lock = threading.Lock()

    def _call(self, method: str, path: str, action: str, **request: Any) -> Object:
        """Send a request, retrying if the API server is busy, as it can be after new CRDs are installed."""
        deadline = polling.now() + _RETRY_SECONDS
        for pause in RETRY_DELAYS:
            try:
                return super()._call(method, path, action, **request)
            except Busy:
                if polling.now() > deadline:
                    raise
                polling.sleep(pause)
        return super()._call(method, path, action, **request)

    def resources_of(self, api_version: str) -> list[Resource]:
        """Return the resources of an API group and version, or an empty list if the cluster does not serve it."""
        with self._lock:
            if api_version not in self._resources:
                root = f"/apis/{api_version}" if "/" in api_version else f"/api/{api_version}"
                try:
                    listed = self.call("GET", root).get("resources") or []
                except NotFound:
                    listed = []
                self._resources[api_version] = [
                    Resource(root, entry["name"], bool(entry["namespaced"]), entry["kind"], frozenset(entry["verbs"]))
                    for entry in listed
                    if "/" not in entry["name"]
                ]
            return self._resources[api_version]

    def resource(self, api_version: str, kind: str) -> Resource:
        """Return the resource for a kind, or raise UnknownKind if the cluster does not serve it."""
        for resource in self.resources_of(api_version):
            if resource.kind == kind:
                return resource
        raise UnknownKind(f"the cluster has no kind {kind} in {api_version}; `tiphys doctor` shows what to install")

    def preferred(self) -> dict[str, str]:
        """Return the preferred version of each API group: ``{"": "v1", "apps": "apps/v1", ...}``."""
        groups = self.call("GET", "/apis").get("groups") or []
        return {"": "v1"} | {group["name"]: group["preferredVersion"]["groupVersion"] for group in groups}

    def path_of(self, obj: Object) -> str:
        resource = self.resource(obj["apiVersion"], obj["kind"])
        return resource.path(Meta(obj).namespace or self.namespace, name_of(obj))

    def find_object(self, obj: Object) -> Object | None:
        """Return the live version of an object, or None if it does not exist."""
        try:
            return self.call("GET", self.path_of(obj))
        except NotFound:
            return None

    def apply(self, obj: Object, *, force: bool = False, dry_run: bool = False) -> Object:
        """Apply an object with server-side apply, and return the result.

        Raises:
            Conflict: Another field manager has set a field to a different value, and `force` is false.
        """
        query = {"fieldManager": MANAGER, "force": str(force).lower(), "fieldValidation": "Strict"}
        if dry_run:
            query["dryRun"] = "All"
        return self.call("PATCH", self.path_of(obj), obj, query=query, content_type=APPLY)

    def create_object(self, obj: Object) -> bool:
        """Create an object. Return False if it already exists."""
        resource = self.resource(obj["apiVersion"], obj["kind"])
        path = resource.path(Meta(obj).namespace or self.namespace)
        try:
            self.call("POST", path, obj, query={"fieldManager": MANAGER})
        except Conflict:
            return False
        return True

    def delete_object(self, live: Object) -> None:
        """Delete an object, unless it is missing or has been recreated with the same name."""
        options = delete_options(None, "Background", uid=live["metadata"].get("uid"))
        with contextlib.suppress(NotFound):
            self.call("DELETE", self.path_of(live), options)

    def objects_of(self, resource: Resource, labels: str = "", namespace: str | None = None) -> list[Object]:
        """List the objects of a resource, with `apiVersion` and `kind` filled in."""
        path = resource.path(namespace or self.namespace)
        response = self.call("GET", path, query=without_empty(labelSelector=labels))
        version = resource.root.removeprefix("/apis/").removeprefix("/api/")
        return [{"apiVersion": version, "kind": resource.kind, **item} for item in response.get("items") or []]

    def readable(self, api_version: str, *kinds: str, labels: str = "", namespace: str | None = None) -> list[Object]:
        """List the objects of several kinds, skipping the kinds that the cluster lacks or the user may not list."""
        objects = []
        for kind in kinds:
            with contextlib.suppress(Forbidden, NotFound, UnknownKind):
                objects += self.objects_of(self.resource(api_version, kind), labels, namespace)
        return objects


def display_name(obj: Object) -> str:
    """Return ``Kind/name`` for an object."""
    return f"{obj['kind']}/{name_of(obj)}"


def without_server_fields(obj: Object) -> Object:
    """Return an object without the fields that the API server manages."""
    cleaned: Object = json.loads(json.dumps(obj))
    cleaned.pop("status", None)
    for key in ("managedFields", "resourceVersion", "uid", "creationTimestamp", "generation", "selfLink"):
        cleaned["metadata"].pop(key, None)
    return cleaned


@contextmanager
def temporary_pod(kube: ObjectClient, pod: Object) -> Iterator[None]:
    """Create a pod, and delete it when the block ends, also on Ctrl-C or SIGTERM."""
    is_main = threading.current_thread() is threading.main_thread()
    previous = signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number)) if is_main else None
    try:
        kube.create_object(pod)
        yield
    finally:
        if is_main:
            signal.signal(signal.SIGTERM, previous)
        # Clean up even if the create request failed, because the pod may have been created anyway.
        if kube.find_object(pod) is not None:
            kube.delete_object(pod)
