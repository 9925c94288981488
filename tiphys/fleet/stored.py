"""Finds a cluster's last backup, verification and drill, and its recoverable period, with few S3 requests.

Reading the full backup catalog would cost one request per backup in the bucket. Instead, this module selects a few
backups by name, because a backup's name contains its cluster and start time. It then reads only their manifests, which
show the namespace. The name alone is not enough, because clusters in different namespaces can have the same name.
"""

import json
import threading
from bisect import bisect_left
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Executor, Future
from contextlib import ExitStack, closing
from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

from steps.backups.binlogs.archive.documents import FOLDER as BINLOGS
from steps.backups.binlogs.archive.layout import Extent, archives_of
from steps.backups.binlogs.archive.spans import Span, recoverable_spans, span_of
from steps.backups.catalog.bases import with_base_problem
from steps.backups.catalog.listing import parse_backup, read_head
from steps.backups.catalog.model import Backup
from steps.backups.catalog.origin import cluster_of
from steps.backups.catalog.verifications import FAIL, PASS, VERIFICATIONS, read_verifications
from steps.backups.documents import InvalidDump
from steps.backups.encryption import PLAIN
from steps.backups.status.keys import UsableKeys, can_roll_forward, with_key_gaps
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.folders import FOLDER
from steps.clients.s3.inventory import CONCURRENCY, list_objects
from steps.clients.s3.retry import ObjectNotFound, ObjectUnreadable
from steps.clients.s3.settings import Settings
from steps.core.errors import StepError
from steps.core.timestamps import require_time
from tiphys.clients.s3 import open_bucket
from tiphys.fleet.row import Result

HISTORY = "history"
"""S3 folder of the drill history. It is copied from `steps.runbooks.game_day.history`, which is slow to import."""

CONNECTIONS = 64
"""Connection pool size of an S3 client. The threads that read clusters and manifests all share this pool."""


class Manifests:
    """Reads each manifest of a bucket at most once, even if several namespaces need it."""

    def __init__(self, bucket: Bucket, pool: Executor) -> None:
        self.bucket = bucket
        self._pool = pool
        self._lock = threading.Lock()
        self._reads: dict[str, Future[Backup]] = {}

    def request(self, name: str) -> Future[Backup]:
        with self._lock:
            if name not in self._reads:
                self._reads[name] = self._pool.submit(lambda: parse_backup(name, read_head(self.bucket, name)))
            return self._reads[name]


class StoredCluster:
    """The data of one cluster in a bucket. The constructor and all methods raise StepError if S3 cannot be read.

    Attributes:
        unreadable: The error message for each manifest that could not be read, by backup name.
    """

    def __init__(self, manifests: Manifests, namespace: str, cluster: str, keys: UsableKeys | None = None) -> None:
        self._keys = keys
        self._manifests, self._bucket = manifests, manifests.bucket
        self._namespace, self._cluster = namespace, cluster
        self.unreadable: dict[str, str] = {}
        names = (f"{cluster}-{rest}" for rest in self._bucket.folders(f"{FOLDER}/{cluster}-"))
        self._names = sorted(name for name in names if cluster_of(name) == cluster)
        records = list_objects(self._bucket, f"{VERIFICATIONS}/{cluster}-") if self._names else []
        self._records: dict[str, list[str]] = {}  # S3 keys of each backup's verifications, newest first.
        for record in sorted(records, key=lambda item: (item.modified, item.key), reverse=True):
            if record.key.endswith(".json") and (name := record.key.split("/")[1]) in self._names:
                self._records.setdefault(name, []).append(record.key)
        self._verified: dict[str, Backup] = {}

    def last_backup(self) -> Result | None:
        """Return the newest backup that has not failed verification.

        A partial backup (one made with `include`) is returned only if there is no complete one.
        """
        partial = None
        for backup in self._usable(self._names[::-1]):
            if not backup.include:
                return Result("", backup.data_time, backup.name)
            partial = partial or Result("", backup.data_time, backup.name)
        return partial

    def last_verification(self) -> Result | None:
        for backup in self._own(list(self._records)):
            if verification := self._with_verification(backup).verification:
                files_only = verification.verdict == PASS and not verification.full
                return Result("files" if files_only else verification.verdict, verification.at, backup.name)
        return None

    def recoverable(self, created: datetime | None) -> Span | None:
        """Return the newest continuous period that point-in-time recovery can restore, or None if there is none.

        `created` is the cluster's creation time, or None if the cluster no longer exists.
        """
        for archive in archives_of(self._bucket, self._namespace, self._cluster):
            if (created is None or archive.history.is_of_cluster(created)) and (span := self._span(archive.extent())):
                return span
        return None

    def last_drill(self) -> Result | None:
        """Return the newest of the drill results that game days have stored in the bucket."""
        keys = self._bucket.keys(f"{HISTORY}/{self._namespace}/{self._cluster}/")
        key = max((key for key in keys if key.endswith(".json")), key=lambda key: key.rpartition("/")[2], default="")
        if not key:
            return None
        try:
            record = json.loads(self._bucket.get(key))
            return Result(str(record["verdict"]), require_time(record["at"]), str(record["run"]))
        except (ValueError, TypeError, KeyError) as error:
            raise StepError(f"the drill record {key} is damaged") from error

    def _span(self, extent: Extent) -> Span | None:
        """Return the latest period that can be recovered with the archived binlogs in `extent`, or None.

        To save S3 requests, the search begins with the backups taken around the time of the oldest binlog. It stops at
        the first backup from which the binlogs can be replayed to their end without a gap.
        """
        extent = with_key_gaps(extent, self._keys)
        position = bisect_left(self._names, f"{self._cluster}-{extent.begin.astimezone(UTC):%Y%m%d-%H%M%S}")
        backups = []
        for backup in self._usable(self._names[:position][::-1]):
            if span_of(backup, extent):
                backups.append(backup)
            elif not backup.include:
                break
        backups = [each for each in backups if can_roll_forward(each, extent, self._keys)]
        later = (each for each in self._usable(self._names[position:]) if can_roll_forward(each, extent, self._keys))
        while not any((span := span_of(backup, extent)) and span.gap is None for backup in backups):
            if (following := next(later, None)) is None:
                break
            backups.append(following)
        spans = recoverable_spans(backups, extent)
        return spans[-1] if spans else None

    def _usable(self, names: Sequence[str]) -> Iterator[Backup]:
        backups = (self._with_base(self._with_verification(backup)) for backup in self._own(names))
        refuses_plain = self._keys is not None and PLAIN not in self._keys
        backups = (backup for backup in backups if backup.encryption or not refuses_plain)
        return (backup for backup in backups if backup.verdict != FAIL)

    def _with_base(self, backup: Backup) -> Backup:
        if not backup.base:
            return backup
        return with_base_problem(backup, next(map(self._with_verification, self._own([backup.base.name])), None))

    def _own(self, names: Sequence[str]) -> Iterator[Backup]:
        """Yield the backups in `names` that are finished and belong to the cluster's namespace."""
        for index, name in enumerate(names):
            try:
                backup = self._manifests.request(name).result()
            except ObjectNotFound:
                continue  # A backup without a manifest is unfinished.
            except (InvalidDump, ObjectUnreadable) as error:
                self.unreadable[name] = str(error)
                continue
            if backup.namespace == self._namespace:
                yield backup
            else:
                # This backup belongs to a cluster with the same name in another namespace.
                # More backups may have to be skipped, so prefetch the next few manifests in parallel.
                for following in names[index + 1 : index + CONCURRENCY]:
                    self._manifests.request(following)

    def _with_verification(self, backup: Backup) -> Backup:
        if (keys := self._records.get(backup.name)) and backup.name not in self._verified:
            refused: set[str] = set()
            verification = read_verifications(self._bucket, refused, keys).get(backup.name)
            if verification is None or refused:
                raise StepError(f"a verification record of {backup.name} cannot be read")
            self._verified[backup.name] = replace(backup, verification=verification)
        return self._verified.get(backup.name, backup)


class Buckets:
    """Opens each bucket once. Namespaces whose settings differ only in the key prefix share a client."""

    def __init__(self, opened: ExitStack, pool: Executor) -> None:
        self._opened, self._pool = opened, pool
        self._clients = _Once[Any]()
        self._unprefixed = _Once[bool]()
        self._manifests = _Once[Manifests]()

    def manifests(self, settings: Settings) -> Manifests:
        """Return a bucket's manifest reader. Raise StepError if the bucket cannot be opened."""
        return self._manifests.get(settings, lambda: Manifests(self._open(settings), self._pool))

    def _open(self, settings: Settings) -> Bucket:
        root = replace(settings, prefix="")
        client = self._clients.get(root, lambda: self._opened.enter_context(closing(_new_client(root))))
        bucket = self._opened.enter_context(open_bucket(settings, client))
        older = bucket.unprefixed
        # If the bucket has no Tiphys data outside the configured key prefix, search only under the prefix.
        # Skipping the search outside the prefix saves five S3 requests per cluster.
        if older is not None and not self._unprefixed.get(root, lambda: _may_have_data(older)):
            return bucket.own
        return bucket


class _Once[T]:
    """A thread-safe cache that computes one value per `Settings`.

    Concurrent callers wait for the first caller's computation, and receive its result or its exception.
    """

    def __init__(self) -> None:
        self._lock = threading.Lock()
        # Use a list instead of a dict, because `Settings` is not hashable.
        self._known: list[tuple[Settings, Future[T]]] = []

    def get(self, settings: Settings, compute: Callable[[], T]) -> T:
        own: Future[T] = Future()
        with self._lock:
            future = next((future for known, future in self._known if known == settings), own)
            if future is own:
                self._known.append((settings, own))
        if future is own:
            try:
                own.set_result(compute())
            except BaseException as error:
                own.set_exception(error)
        return future.result()


def _may_have_data(root: Bucket) -> bool:
    try:
        return bool({FOLDER, VERIFICATIONS, BINLOGS, HISTORY} & set(root.folders("")))
    except ObjectUnreadable:
        # The bucket's root cannot be listed, so assume that it contains Tiphys data.
        # An S3 policy can deny listing the root and still allow listing the folders below it.
        return True


def _new_client(settings: Settings) -> Any:
    client = settings.client(CONNECTIONS)
    # Load the paginator's model now. botocore loads it lazily without a lock, so every thread would load it again.
    client.get_paginator("list_objects_v2")
    return client
