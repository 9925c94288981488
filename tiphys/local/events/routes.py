"""The gateway's routing table, built from EventSources, Sensors, Secrets and WorkflowTemplates."""

import asyncio
import base64
import binascii
import logging
from dataclasses import dataclass, replace
from functools import partial

from steps.clients.kube.api import Object
from tiphys.local.api.client import Kube
from tiphys.local.api.errors import NotFound
from tiphys.local.api.informer import Informer, key_of
from tiphys.local.events.calendar import Calendar, parse
from tiphys.local.events.check import check

log = logging.getLogger(__name__)

DEFAULT_LIMIT = 1024 * 1024
"""Default for ``maxPayloadSize`` in bytes, the same as in Argo Events."""


@dataclass(frozen=True)
class Endpoint:
    """One webhook of an EventSource.

    Attributes:
        source: Name of the EventSource.
        event: Name of the webhook within the EventSource.
        limit: Maximum body size in bytes.
        secret: Name and key of the Secret that contains the bearer token or GitHub's signing secret.
        is_github: Whether requests are authenticated by a GitHub signature instead of a bearer token.
        metadata: Metadata that the EventSource adds to each event.
        event_filter: The webhook's filter, which :mod:`eventsources.nulls` has built, if it has one.
    """

    namespace: str
    source: str
    event: str
    limit: int
    secret: tuple[str, str]
    metadata: dict[str, str]
    is_github: bool = False
    event_filter: Object | None = None


@dataclass(frozen=True)
class CalendarEndpoint:
    """A calendar of an EventSource. `source` is the EventSource, and `event` is the calendar's name within it."""

    source: Object
    event: str
    calendar: Calendar


@dataclass(frozen=True)
class Watch:
    """A resource event source that watches pods.

    `namespace` and `source` identify the EventSource, and `event` is the name of the watch within it.

    Attributes:
        watched_namespace: Namespace of the pods, or an empty string for all namespaces.
        labels: Label selector.
        event_types: A subset of ADD, UPDATE and DELETE.
    """

    namespace: str
    source: str
    event: str
    watched_namespace: str
    labels: str
    event_types: tuple[str, ...]


def watches(sources: list[Object]) -> set[Watch]:
    return {
        Watch(*key_of(source), event, spec.get("namespace") or "", _selector(spec), tuple(spec["eventTypes"]))
        for source in sources
        for event, spec in ((source.get("spec") or {}).get("resource") or {}).items()
    }


def _selector(watch: Object) -> str:
    return ",".join(
        label["key"] + ("" if label.get("operation") == "exists" else (label.get("operation") or "=") + label["value"])
        for label in (watch.get("filter") or {}).get("labels") or []
    )


def calendars(sources: list[Object]) -> dict[tuple[str, str], CalendarEndpoint]:
    """Return the calendars of the EventSources, keyed by EventSource UID and calendar name."""
    return {
        (source["metadata"]["uid"], event): CalendarEndpoint(source, event, parse(spec))
        for source in sources
        for event, spec in ((source.get("spec") or {}).get("calendar") or {}).items()
    }


def endpoints(sources: list[Object]) -> dict[str, Endpoint]:
    """Return the webhook endpoints by path. If two EventSources use the same path, the older one takes precedence."""
    by_path: dict[str, Endpoint] = {}
    for source in sorted(
        sources, key=lambda source: (source["metadata"].get("creationTimestamp") or "", key_of(source))
    ):
        namespace, name = key_of(source)
        spec = source.get("spec") or {}
        for event, webhook in (spec.get("webhook") or {}).items():
            endpoint = _endpoint(namespace, name, event, webhook, webhook["authSecret"], webhook)
            by_path.setdefault(webhook["endpoint"], endpoint)
        for event, github in (spec.get("github") or {}).items():
            endpoint = _endpoint(namespace, name, event, github["webhook"], github["webhookSecret"], github)
            by_path.setdefault(github["webhook"]["endpoint"], replace(endpoint, is_github=True))
    return by_path


def _endpoint(namespace: str, source: str, event: str, webhook: Object, secret: Object, definition: Object) -> Endpoint:
    limit = int(webhook.get("maxPayloadSize") or DEFAULT_LIMIT)
    reference, metadata = (secret["name"], secret["key"]), definition.get("metadata") or {}
    return Endpoint(namespace, source, event, limit, reference, metadata, event_filter=definition.get("filter"))


class Directory:
    """Watches the API objects that determine how events are routed.

    An EventSource or Sensor with an unsupported field is rejected entirely, and a warning Event is recorded for it.

    Attributes:
        endpoints: Webhook endpoints by path.
        calendars: Calendars by EventSource UID and calendar name.
        calendars_changed: Set whenever an EventSource changes.
        watches: The resource event sources.
        watches_changed: Set whenever an EventSource changes.
        refused: Validation errors of rejected objects, by kind, namespace and name.
    """

    def __init__(self, kube: Kube):
        self._kube = kube
        self._sources = Informer(kube, "eventsources")
        self._sensors = Informer(kube, "sensors")
        self._templates = Informer(kube, "workflowtemplates")
        self._secrets = Informer(kube, "secrets")
        self.endpoints: dict[str, Endpoint] = {}
        self.calendars: dict[tuple[str, str], CalendarEndpoint] = {}
        self.calendars_changed = asyncio.Event()
        self.watches: set[Watch] = set()
        self.watches_changed = asyncio.Event()
        self.refused: dict[tuple[str, str, str], list[str]] = {}
        self._tasks: set[asyncio.Task[None]] = set()
        self._sources.on_change(partial(self._changed, "EventSource"))
        self._sensors.on_change(partial(self._changed, "Sensor"))

    @property
    def informers(self) -> list[Informer]:
        """The informers that feed the routing table. The caller must run them and wait for them to sync."""
        return [self._sources, self._sensors, self._templates, self._secrets]

    def sensors(self, namespace: str) -> list[Object]:
        """Return the valid Sensors in a namespace, sorted by name."""
        return [
            sensor
            for key, sensor in sorted(self._sensors.objects.items())
            if key[0] == namespace and ("Sensor", *key) not in self.refused
        ]

    def faults(self, namespace: str) -> list[str]:
        """Return the first validation error of each rejected Sensor in a namespace.

        These errors help explain why an event did not trigger a workflow.
        """
        return [
            f"{kind} {name}: {faults[0]}"
            for (kind, object_namespace, name), faults in sorted(self.refused.items())
            if kind == "Sensor" and object_namespace == namespace
        ]

    async def token(self, endpoint: Endpoint) -> bytes | None:
        """Return the value of an endpoint's Secret, or None if the Secret or its key does not exist."""
        name, key = endpoint.secret
        secret = await self._find(self._secrets, "secrets", endpoint.namespace, name)
        try:
            return base64.b64decode((secret or {}).get("data", {})[key], validate=True) or None
        except KeyError, binascii.Error:
            return None

    async def template(self, namespace: str, name: str) -> Object | None:
        """Return the current version of a WorkflowTemplate, or None if it does not exist."""
        return await self._find(self._templates, "workflowtemplates", namespace, name)

    async def _find(self, informer: Informer, resource: str, namespace: str, name: str) -> Object | None:
        found = informer.objects.get((namespace, name))
        if found is None:
            # Query the API server, in case the Secret or WorkflowTemplate is too new to be in the cache.
            try:
                found = await self._kube.get(resource, name, namespace)
            except NotFound:
                return None
        return found

    def _changed(self, kind: str, change: str, obj: Object) -> None:
        key = (kind, *key_of(obj))
        previous = self.refused.pop(key, None)
        if change != "DELETED" and (faults := check({**obj, "kind": kind})):
            self.refused[key] = faults
            if faults != previous:
                log.error("object-refused", extra={"kind": kind, "object": key[2], "faults": faults})
                self.record_warning(obj, "NotHonoured", "; ".join(faults[:5]))
        if kind != "EventSource":
            return
        served = [
            source
            for source_key, source in self._sources.objects.items()
            if ("EventSource", *source_key) not in self.refused
        ]
        self.endpoints, self.calendars = endpoints(served), calendars(served)
        self.watches = watches(served)
        self.calendars_changed.set()
        self.watches_changed.set()

    def record_warning(self, obj: Object, reason: str, message: str) -> None:
        """Record a warning Event, so that `kubectl describe` shows the problem with an object."""
        involved_object = {"apiVersion": "argoproj.io/v1alpha1", **obj}
        task = asyncio.create_task(self._kube.event(involved_object, reason, message, "Warning", component="gateway"))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
