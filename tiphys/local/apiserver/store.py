"""The object store, which persists objects in SQLite, serves reads from memory and notifies listeners of changes.

All methods are called on the event loop's thread and none of them awaits, so a read followed by a write is atomic.
SQLite runs in WAL mode with synchronous=NORMAL. A committed write survives kill -9. After a power failure the file is
still consistent, but the most recent writes may be lost.
"""

import json
import sqlite3
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from tiphys.local.api.informer import Key, key_of
from tiphys.local.api.registry import KINDS, Kind
from tiphys.local.apiserver.errors import expired, not_found

HISTORY = 4096
"""Number of changes to keep per resource, so that watches can resume.

A watch that starts from an older resource version fails with 410 Gone.
"""

_SCHEMA = """
CREATE TABLE IF NOT EXISTS objects (
    resource TEXT NOT NULL, namespace TEXT NOT NULL, name TEXT NOT NULL, body BLOB NOT NULL,
    PRIMARY KEY (resource, namespace, name));
CREATE TABLE IF NOT EXISTS counter (id INTEGER PRIMARY KEY CHECK (id = 1), version INTEGER NOT NULL);
INSERT OR IGNORE INTO counter VALUES (1, 1);
"""


@dataclass(frozen=True, slots=True)
class Record:
    """One version of an object, as a read-only dict and as serialized JSON."""

    obj: dict[str, Any]
    raw: bytes
    version: int


@dataclass(frozen=True, slots=True)
class Change:
    """A change to an object. `new` is the state after the change, or the final state if the object was removed."""

    version: int
    removed: bool
    new: Record
    old: Record | None


Listener = Callable[[Kind, Change], None]


def dump(obj: dict[str, Any]) -> bytes:
    return json.dumps(obj, separators=(",", ":"), ensure_ascii=False).encode()


class Store:
    def __init__(self, path: Path):
        """Open or create the store. Raise sqlite3.OperationalError if another API server has the file locked."""
        self._db = sqlite3.connect(path, isolation_level=None, timeout=2)
        # Take an exclusive lock, because two servers sharing the file would each serve stale data from memory.
        self._db.execute("PRAGMA locking_mode=EXCLUSIVE")
        self._db.execute("PRAGMA journal_mode=WAL")
        self._db.execute("PRAGMA synchronous=NORMAL")
        self._db.executescript(_SCHEMA)
        path.chmod(0o600)
        self.version: int = self._db.execute("SELECT version FROM counter").fetchone()[0]
        self.started_at = self.version
        self._objects: dict[str, dict[Key, Record]] = {kind.qualified: {} for kind in KINDS}
        self._history: dict[str, deque[Change]] = {kind.qualified: deque(maxlen=HISTORY) for kind in KINDS}
        self._by_uid: dict[str, tuple[Kind, Key]] = {}
        self._dependants: dict[str, set[tuple[Kind, Key]]] = {}
        self._listeners: list[Listener] = []
        self._depth = 0
        self._pending: list[tuple[Kind, Change]] = []
        kinds = {kind.qualified: kind for kind in KINDS}
        for resource, body in self._db.execute("SELECT resource, body FROM objects"):
            if resource in kinds:
                obj = json.loads(body)
                version = int(obj["metadata"]["resourceVersion"])
                self._index(kinds[resource], Record(obj, bytes(body), version))

    def close(self) -> None:
        """Checkpoint the write-ahead log and close the database."""
        self._db.close()

    def listen(self, listener: Listener) -> None:
        """Call `listener` after every committed change."""
        self._listeners.append(listener)

    def get(self, kind: Kind, namespace: str | None, name: str) -> Record | None:
        return self._objects[kind.qualified].get((namespace or "", name))

    def require(self, kind: Kind, namespace: str | None, name: str) -> Record:
        """Return an object. Raise a 404 ApiError if it does not exist."""
        record = self.get(kind, namespace, name)
        if record is None:
            raise not_found(kind, name)
        return record

    def list_records(self, kind: Kind, namespace: str | None = None) -> list[Record]:
        """Return the objects in a namespace, or in all namespaces, sorted by namespace and name."""
        records = self._objects[kind.qualified]
        return [records[key] for key in sorted(records) if namespace is None or key[0] == namespace]

    def by_uid(self, uid: str) -> tuple[Kind, Record] | None:
        location = self._by_uid.get(uid)
        return (location[0], self._objects[location[0].qualified][location[1]]) if location else None

    def dependants(self, uid: str) -> list[tuple[Kind, Record]]:
        """Return the objects that have an owner reference with the given UID."""
        locations = sorted(self._dependants.get(uid, ()), key=lambda location: (location[0].qualified, location[1]))
        return [(kind, self._objects[kind.qualified][key]) for kind, key in locations]

    def put(self, kind: Kind, obj: dict[str, Any]) -> Record:
        """Store a new or changed object with a new resource version. The store takes ownership of `obj`."""
        key = key_of(obj)
        old = self._objects[kind.qualified].get(key)
        with self.transaction():
            version = self._next_version()
            obj["metadata"]["resourceVersion"] = str(version)
            record = Record(obj, dump(obj), version)
            self._db.execute(
                "INSERT INTO objects VALUES (?, ?, ?, ?) ON CONFLICT DO UPDATE SET body = excluded.body",
                (kind.qualified, *key, record.raw),
            )
            if old:
                self._unindex(kind, old)
            self._index(kind, record)
            self._pending.append((kind, Change(version, False, record, old)))
        return record

    def remove(self, kind: Kind, obj: dict[str, Any]) -> Record:
        """Remove an object. Listeners receive `obj` as its final state, with a new resource version."""
        key = key_of(obj)
        old = self._objects[kind.qualified][key]
        with self.transaction():
            version = self._next_version()
            obj["metadata"]["resourceVersion"] = str(version)
            record = Record(obj, dump(obj), version)
            self._db.execute(
                "DELETE FROM objects WHERE resource = ? AND namespace = ? AND name = ?", (kind.qualified, *key)
            )
            self._unindex(kind, old)
            self._pending.append((kind, Change(version, True, record, old)))
        return record

    @contextmanager
    def transaction(self) -> Iterator[None]:
        """Commit several changes atomically, and notify listeners after the commit.

        If the transaction fails after a write (because of a bug or a full disk), the objects in memory no longer match
        the database. In that case, `StoreBroken` is raised so that the process restarts and reloads the database.
        """
        if self._depth == 0:
            self._db.execute("BEGIN IMMEDIATE")
        self._depth += 1
        try:
            yield
        except BaseException:
            self._depth -= 1
            if self._depth == 0 and self._db.in_transaction:
                changed = bool(self._pending)
                self._db.execute("ROLLBACK")
                self._pending.clear()
                if changed:
                    raise StoreBroken(
                        "a transaction failed, so the objects in memory no longer match the database"
                    ) from None
            raise
        self._depth -= 1
        if self._depth == 0:
            self._commit()

    def since(self, kind: Kind, version: int) -> list[Change]:
        """Return the changes after a resource version.

        Raises:
            Gone: The version is older than the retained history, or newer than the store's current version (which
                happens after a platform reset).
        """
        history = self._history[kind.qualified]
        is_full = len(history) == HISTORY
        oldest = history[0].version - 1 if is_full else self.started_at
        if version < oldest or version > self.version:
            raise expired(version, oldest)
        return [change for change in history if change.version > version]

    def _commit(self) -> None:
        try:
            self._db.execute("COMMIT")
        except sqlite3.Error as error:
            raise StoreBroken(f"SQLite could not commit a write: {error}") from error
        committed, self._pending = self._pending, []
        for kind, change in committed:
            self._history[kind.qualified].append(change)
        for kind, change in committed:
            for listener in self._listeners:
                listener(kind, change)

    def _next_version(self) -> int:
        self.version += 1
        self._db.execute("UPDATE counter SET version = ?", (self.version,))
        return self.version

    def _index(self, kind: Kind, record: Record) -> None:
        key = key_of(record.obj)
        self._objects[kind.qualified][key] = record
        meta = record.obj["metadata"]
        self._by_uid[meta["uid"]] = (kind, key)
        for owner in meta.get("ownerReferences") or ():
            self._dependants.setdefault(owner["uid"], set()).add((kind, key))

    def _unindex(self, kind: Kind, record: Record) -> None:
        key = key_of(record.obj)
        del self._objects[kind.qualified][key]
        meta = record.obj["metadata"]
        self._by_uid.pop(meta["uid"], None)
        for owner in meta.get("ownerReferences") or ():
            dependants = self._dependants.get(owner["uid"], set())
            dependants.discard((kind, key))
            if not dependants:
                self._dependants.pop(owner["uid"], None)


class StoreBroken(Exception):
    """The objects in memory no longer match the database. The process must restart to reload them."""
