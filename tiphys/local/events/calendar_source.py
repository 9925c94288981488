"""Runs the calendars of EventSources, emitting the same events as Argo Events.

Argo Events (pkg/eventsources/sources/calendar/start.go) loses the events that are due while its pod is down, unless
``persistence`` specifies a ConfigMap and ``catchup`` is enabled. With those settings, it emits missed events at the
next start. It also repeats any event that was sent but not yet recorded.

Without ``catchup``, the gateway loses missed events too. With ``catchup``, it emits each event exactly once, because it
stores an event and its Workflows in one transaction. Unlike Argo Events, it catches up even if the very first event was
missed. A changed schedule applies only from the time of the change, whereas Argo Events would emit every event of the
new schedule since the last recorded event.
"""

import asyncio
import json
import logging
from collections import defaultdict
from datetime import UTC, datetime, timedelta
from functools import partial

from steps.clients.kube.api import Object
from tiphys.local.api.client import Kube
from tiphys.local.api.errors import AlreadyExists, ApiError, NotFound
from tiphys.local.api.informer import key_of
from tiphys.local.events.calendar import parse_go_time
from tiphys.local.events.routes import CalendarEndpoint, Directory
from tiphys.local.events.store import CalendarEvent, PendingWorkflow, Store, StoreError
from tiphys.local.events.triggers import EventExpired, EventRefused, trigger_workflows
from tiphys.local.events.worker import Worker

log = logging.getLogger(__name__)

LONGEST_SLEEP = timedelta(seconds=30)
"""Maximum time to sleep before checking the clock again, in case the system was suspended or the clock changed."""
PAUSE = 2.0
"""Seconds to wait before a calendar retries a failed operation. It retries until the operation succeeds."""


class CalendarSource:
    """Runs the calendar event sources, each in its own task."""

    def __init__(self, kube: Kube, directory: Directory, store: Store, worker: Worker):
        self._kube = kube
        self._directory = directory
        self._store = store
        self._worker = worker
        self._running: dict[tuple[str, str], tuple[CalendarEndpoint, asyncio.Task[None]]] = {}
        self._writing: defaultdict[tuple[str, str], asyncio.Lock] = defaultdict(asyncio.Lock)

    async def run(self) -> None:
        try:
            while True:
                self._directory.calendars_changed.clear()
                await self._sync_tasks()
                await self._directory.calendars_changed.wait()
        finally:
            for _, task in self._running.values():
                task.cancel()

    async def _sync_tasks(self) -> None:
        configured = self._directory.calendars
        for key, (current, task) in list(self._running.items()):
            if key not in configured or configured[key].calendar != current.calendar or task.done():
                task.cancel()
                await asyncio.wait([task])
                del self._running[key]
        for key, source in configured.items():
            if key not in self._running:
                task = asyncio.create_task(self._run_calendar(source))
                task.add_done_callback(partial(self._ended, source))
                self._running[key] = (source, task)

    def _ended(self, source: CalendarEndpoint, task: asyncio.Task[None]) -> None:
        if not task.cancelled() and (error := task.exception()):
            log.error("calendar-failed", extra={"calendar": source.event, "error": repr(error)})
            asyncio.get_running_loop().call_later(PAUSE, self._directory.calendars_changed.set)

    async def _run_calendar(self, source: CalendarEndpoint) -> None:
        calendar = source.calendar
        last = await self._begin(source)
        while True:
            event_time = calendar.following(last)
            while (remaining := event_time - datetime.now(UTC)) > timedelta():
                await asyncio.sleep(min(remaining, LONGEST_SLEEP).total_seconds())
            await self._trigger(source, event_time)
            last = event_time if calendar.catch_up else max(event_time, datetime.now(UTC))

    async def _begin(self, source: CalendarEndpoint) -> datetime:
        """Return the time from which this calendar resumes. Only events scheduled after that time are emitted.

        If the calendar is new or has changed, that time is also saved in the store.
        """
        calendar, uid = source.calendar, source.source["metadata"]["uid"]
        async with self._writing[uid, source.event]:
            # Read the last event under the write lock, in case an event is still being stored.
            # Without the lock, an event that is still being stored would appear missed and be emitted twice.
            recorded = self._store.last_calendar_event(uid, source.event)
        times = [datetime.fromtimestamp(recorded.time, UTC)] if recorded is not None else []
        if calendar.config_map and (published := await self._read_last_event_time(source)):
            times.append(published)
        # If the schedule has changed since the last recorded event, start from now and do not emit missed events.
        changed, now = recorded is not None and recorded.schedule_id != calendar.schedule_id, datetime.now(UTC)
        last = max([*times, now]) if changed else calendar.begin(now, max(times, default=None))
        if recorded is None or changed:
            await self._accept(source, last, [])
        log.info("calendar-started", extra={"calendar": source.event, "after": last.isoformat()})
        return last

    async def _trigger(self, source: CalendarEndpoint, event_time: datetime) -> None:
        """Store the calendar event that is due at `event_time`, together with the workflows that it triggers."""
        namespace, name = key_of(source.source)
        event = source.calendar.event(event_time)
        workflows = []
        try:
            triggered = trigger_workflows(self._directory.sensors(namespace), name, source.event, event)
            workflows = [PendingWorkflow(0, item.workflow, item.dead_letter, item.delivery) for item in triggered]
        except EventExpired as expired:
            self._worker.write_letter(source.event, expired.letter.workflow, expired.letter.delivery)
        except EventRefused as refusal:
            reasons = [f"{event['eventTime']}: {refusal.reason}", *self._directory.faults(namespace)]
            log.warning("calendar-event-ignored", extra={"calendar": source.event, "reasons": reasons})
            self._directory.record_warning(source.source, "NotTaken", "; ".join(reasons))
        # Shield the write from cancellation, because this task is cancelled whenever the calendar changes.
        await asyncio.shield(self._accept(source, event_time, workflows))
        if source.calendar.config_map:
            await self._publish_last_event(source, event)

    async def _accept(self, source: CalendarEndpoint, event_time: datetime, workflows: list[PendingWorkflow]) -> None:
        calendar_event = CalendarEvent(
            source.source["metadata"]["uid"], source.event, event_time.timestamp(), source.calendar.schedule_id
        )
        async with self._writing[calendar_event.source, calendar_event.event]:
            while True:
                try:
                    accepted = await self._store.accept_calendar_event(calendar_event, workflows)
                    break
                except StoreError:
                    await asyncio.sleep(PAUSE)
        for workflow in accepted:
            log.info(
                "workflow-accepted",
                extra={"workflow": workflow.name, "calendar": source.event, "duplicate": not workflow.is_new},
            )
        self._worker.wake()

    async def _read_last_event_time(self, source: CalendarEndpoint) -> datetime | None:
        """Return the time of the calendar's last event from its persistence ConfigMap, or None if none is recorded.

        If the ConfigMap does not exist and createIfNotExist is not set, wait until it is created.
        """
        calendar, (namespace, name) = source.calendar, key_of(source.source)
        while True:
            try:
                config_map = await self._kube.get("configmaps", str(calendar.config_map), namespace)
                text = (config_map.get("data") or {}).get(f"{name}.{source.event}")
                return parse_go_time(json.loads(text)["eventTime"]) if text else None
            except NotFound:
                if calendar.create_config_map:
                    return None
                self._report_missing_config_map(source)
            except ApiError as error:
                log.warning("calendar-state-unreadable", extra={"error": str(error)})
            except (ValueError, TypeError, KeyError) as error:
                self._directory.record_warning(
                    source.source,
                    "NotReadable",
                    f"ConfigMap {calendar.config_map} has an invalid value for key {name}.{source.event}: {error}. "
                    "The calendar will not start until you correct or remove the key.",
                )
            await asyncio.sleep(PAUSE)

    async def _publish_last_event(self, source: CalendarEndpoint, event: Object) -> None:
        """Write a calendar's last event to its persistence ConfigMap.

        Users can see the event there, and Argo Events can use it to catch up on missed events.
        """
        calendar, (namespace, name) = source.calendar, key_of(source.source)
        config_map_name, data = str(calendar.config_map), {f"{name}.{source.event}": json.dumps(event)}
        meta = {"name": config_map_name, "namespace": namespace}
        while True:
            try:
                await self._kube.patch("configmaps", config_map_name, {"data": data}, namespace)
                return
            except NotFound:
                if not calendar.create_config_map:
                    self._report_missing_config_map(source)
                    return
                try:
                    config_map = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": meta, "data": data}
                    await self._kube.create("configmaps", config_map)
                    return
                except AlreadyExists:
                    continue
                except ApiError as error:
                    log.warning("calendar-state-not-saved", extra={"error": str(error)})
            except ApiError as error:
                log.warning("calendar-state-not-saved", extra={"error": str(error)})
            await asyncio.sleep(PAUSE)

    def _report_missing_config_map(self, source: CalendarEndpoint) -> None:
        config_map_name = source.calendar.config_map
        message = (
            f"ConfigMap {config_map_name}, which stores the time of the last event, does not exist. Create it, or "
            "set createIfNotExist."
        )
        self._directory.record_warning(source.source, "ConfigMapMissing", message)
