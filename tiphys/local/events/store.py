"""Durable storage for accepted events, so that every event acknowledged with 200 survives a crash.

Each row is one Workflow to create. Rows are kept for a week so that repeated idempotency keys are recognized. The
store also records each calendar's last event, in the same transaction as the Workflows that the event triggered.
"""

import asyncio
import hashlib
import json
import logging
import sqlite3
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple

from tiphys.local.api.objects import random_suffix

KEEP_SECONDS = 7 * 24 * 3600.0

log = logging.getLogger(__name__)

_SCHEMA = """
CREATE TABLE IF NOT EXISTS accepted (
    id INTEGER PRIMARY KEY,
    namespace TEXT NOT NULL,
    name TEXT NOT NULL,
    fingerprint TEXT NOT NULL,
    workflow TEXT NOT NULL,
    accepted REAL NOT NULL,
    created REAL,
    letter TEXT,
    delivery TEXT,
    UNIQUE (namespace, name)
);
CREATE INDEX IF NOT EXISTS waiting ON accepted (id) WHERE created IS NULL;
CREATE TABLE IF NOT EXISTS calendars (
    source TEXT NOT NULL,
    event TEXT NOT NULL,
    moments TEXT NOT NULL,
    last REAL NOT NULL,
    PRIMARY KEY (source, event)
);
"""


def fingerprint(workflow: dict[str, Any]) -> str:
    """Return a hash of a Workflow's template and arguments, for comparing requests that use the same name."""
    spec = workflow.get("spec") or {}
    arguments = (spec.get("arguments") or {}).get("parameters") or []
    # The API server may add fields to a stored object, so hash only the fields that the caller controls.
    identity = [spec.get("workflowTemplateRef", {}).get("name"), [[p["name"], p.get("value")] for p in arguments]]
    return hashlib.sha256(json.dumps(identity).encode()).hexdigest()


class StoreError(Exception):
    """An event could not be written to disk, so it must not be acknowledged with 200."""


@dataclass(frozen=True)
class Accepted:
    """The result of storing a Workflow.

    Attributes:
        is_new: Whether this request stored the Workflow. It is False if the name had already been accepted.
        same: Whether the stored Workflow with this name has the same template and arguments.
    """

    name: str
    is_new: bool
    same: bool


@dataclass(frozen=True)
class CalendarEvent:
    """One event that a calendar has emitted.

    Attributes:
        source: UID of the EventSource.
        event: Name of the calendar within the EventSource.
        time: Scheduled time in seconds since the epoch.
        schedule_id: Identifier of the schedule that was in effect at the time of the event. See `Calendar.schedule_id`.
    """

    source: str
    event: str
    time: float
    schedule_id: str


class PendingWorkflow(NamedTuple):
    """A Workflow that is waiting to be created.

    Attributes:
        identity: Row ID, or 0 if the Workflow has not been stored yet.
        dead_letter: Object to create if the API server rejects the Workflow, or None.
        delivery: Retry and rate limit settings, as in :class:`tiphys.local.events.triggers.TriggeredWorkflow`.
    """

    identity: int
    workflow: dict[str, Any]
    dead_letter: dict[str, Any] | None
    delivery: dict[str, Any]


@dataclass(frozen=True)
class _Request:
    workflows: list[PendingWorkflow]
    calendar_event: CalendarEvent | None
    future: asyncio.Future[list[Accepted]]


class Store:
    """Stores the events that the gateway has accepted. Concurrent writes are committed in a batch, with one fsync."""

    def __init__(self, path: Path):
        # Reads use a second connection, so that the event loop never sees uncommitted writes.
        self._database = sqlite3.connect(path, check_same_thread=False, isolation_level=None)
        self._database.executescript("PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL;" + _SCHEMA)
        columns = {row[1] for row in self._database.execute("PRAGMA table_info(accepted)")}
        for column in ("letter", "delivery"):
            if column not in columns:  # Migrate a database that an older version of Tiphys created.
                self._database.execute(f"ALTER TABLE accepted ADD COLUMN {column} TEXT")
        self._database.execute(
            "DELETE FROM accepted WHERE created IS NOT NULL AND accepted < ?", (time.time() - KEEP_SECONDS,)
        )
        (self._last,) = self._database.execute("SELECT coalesce(max(id), 0) FROM accepted").fetchone()
        self._reader = sqlite3.connect(path, isolation_level=None)
        self._queue: list[_Request] = []
        self._created: list[int] = []
        self._forgotten: list[int] = []
        self._writing: asyncio.Task[None] | None = None

    async def close(self) -> None:
        """Finish pending writes and close the database."""
        if self._writing:
            await self._writing
        self._reader.close()
        self._database.close()

    async def accept(
        self,
        workflow: dict[str, Any],
        dead_letter: dict[str, Any] | None = None,
        delivery: dict[str, Any] | None = None,
    ) -> Accepted:
        """Store a Workflow for later creation, generating its name from `generateName` if it has no name.

        After this method returns, either the Workflow or its dead letter will eventually be created. A name that was
        already accepted is not stored again.

        Raises:
            StoreError: The write failed.
        """
        return (await self._enqueue([PendingWorkflow(0, workflow, dead_letter, delivery or {})], None))[0]

    async def accept_calendar_event(
        self, calendar_event: CalendarEvent, workflows: list[PendingWorkflow]
    ) -> list[Accepted]:
        """Store a calendar event and the workflows that it triggers in one transaction.

        Raises:
            StoreError: The write failed.
        """
        return await self._enqueue(workflows, calendar_event)

    def last_calendar_event(self, source: str, event: str) -> CalendarEvent | None:
        row = self._reader.execute(
            "SELECT last, moments FROM calendars WHERE source = ? AND event = ?", (source, event)
        ).fetchone()
        return CalendarEvent(source, event, float(row[0]), str(row[1])) if row else None

    async def _enqueue(self, workflows: list[PendingWorkflow], calendar_event: CalendarEvent | None) -> list[Accepted]:
        future: asyncio.Future[list[Accepted]] = asyncio.get_running_loop().create_future()
        self._queue.append(_Request(workflows, calendar_event, future))
        self._write()
        return await future

    def find(self, namespace: str, name: str) -> str | None:
        """Return the fingerprint of the stored Workflow with the given name, or None if there is no such Workflow."""
        return _find(self._reader, namespace, name)

    def waiting(self) -> list[PendingWorkflow]:
        """Return the Workflows that have not been created yet, oldest first."""
        rows = self._reader.execute(
            "SELECT id, workflow, letter, delivery FROM accepted WHERE created IS NULL ORDER BY id"
        )
        return [
            PendingWorkflow(
                identity, json.loads(workflow), json.loads(dead_letter or "null"), json.loads(delivery or "{}")
            )
            for identity, workflow, dead_letter, delivery in rows
        ]

    async def created(self, identity: int) -> None:
        """Record that a Workflow was created. Losing this write is harmless, because creation is idempotent."""
        self._created.append(identity)
        await asyncio.shield(self._write())

    async def refused(self, identity: int) -> None:
        """Delete the stored row of a Workflow that could not be created, so that its name can be used again."""
        self._forgotten.append(identity)
        await asyncio.shield(self._write())

    def _write(self) -> asyncio.Task[None]:
        """Flush the pending writes in a shared task, so that cancelling one caller does not cancel the write."""
        if self._writing is None or self._writing.done():
            self._writing = asyncio.create_task(self._write_all())
        return self._writing

    async def _write_all(self) -> None:
        while self._queue or self._created or self._forgotten:
            batch, self._queue = self._queue, []
            created, self._created = self._created, []
            forgotten, self._forgotten = self._forgotten, []
            try:
                results = await asyncio.to_thread(self._commit, batch, created, forgotten)
            except sqlite3.Error as error:
                log.error("events-not-stored", extra={"error": str(error), "events": len(batch)})
                for request in batch:
                    if not request.future.done():
                        request.future.set_exception(StoreError(f"the event could not be stored: {error}"))
                continue
            for request, result in zip(batch, results, strict=True):
                if not request.future.done():
                    request.future.set_result(result)

    def _commit(self, batch: list[_Request], created: list[int], forgotten: list[int]) -> list[list[Accepted]]:
        self._database.execute("BEGIN IMMEDIATE")
        try:
            self._database.executemany("DELETE FROM accepted WHERE id = ?", [(identity,) for identity in forgotten])
            results = [[self._insert_one(workflow) for workflow in request.workflows] for request in batch]
            self._database.executemany(
                "INSERT INTO calendars (source, event, moments, last) VALUES (?, ?, ?, ?) ON CONFLICT (source, event) "
                "DO UPDATE SET last = max(last, excluded.last), moments = excluded.moments",
                [
                    (event.source, event.event, event.schedule_id, event.time)
                    for event in (request.calendar_event for request in batch)
                    if event
                ],
            )
            placeholders = ",".join("?" * len(created))
            self._database.execute(
                f"UPDATE accepted SET created = ? WHERE id IN ({placeholders})", [time.time(), *created]
            )
            self._database.execute("COMMIT")
        except BaseException:
            # SQLite may already have rolled back automatically, for example if the disk is full.
            if self._database.in_transaction:
                self._database.execute("ROLLBACK")
            raise
        return results

    def _insert_one(self, pending: PendingWorkflow) -> Accepted:
        workflow = pending.workflow
        meta = dict(workflow["metadata"])
        prefix = meta.pop("generateName", None) if not meta.get("name") else None
        namespace, digest = meta["namespace"], fingerprint(workflow)
        while True:
            if prefix is not None:
                meta["name"] = prefix + random_suffix()
            text = json.dumps({**workflow, "metadata": meta})
            # Generate the row ID here, because SQLite would reuse the highest ID after its row is deleted.
            # A row ID must never be reused, because it also identifies the row's worker task and dead letter.
            self._last = max(self._last + 1, time.time_ns())
            dead_letter, delivery = json.dumps(pending.dead_letter), json.dumps(pending.delivery)
            row = self._database.execute(
                "INSERT OR IGNORE INTO accepted (id, namespace, name, fingerprint, workflow, accepted, letter, "
                "delivery) VALUES (?, ?, ?, ?, ?, ?, ?, ?) RETURNING id",
                (
                    self._last,
                    namespace,
                    meta["name"],
                    digest,
                    text,
                    time.time(),
                    dead_letter,
                    delivery,
                ),
            ).fetchone()
            if row:
                return Accepted(meta["name"], True, True)
            if prefix is None:
                return Accepted(meta["name"], False, _find(self._database, namespace, meta["name"]) == digest)


def _find(database: sqlite3.Connection, namespace: str, name: str) -> str | None:
    row = database.execute(
        "SELECT fingerprint FROM accepted WHERE namespace = ? AND name = ?", (namespace, name)
    ).fetchone()
    return str(row[0]) if row else None
