"""Opens the buckets of many namespaces with as few S3 clients and requests as possible."""

from __future__ import annotations

import threading
from collections.abc import Callable
from concurrent.futures import Executor, Future
from contextlib import ExitStack, closing
from dataclasses import replace
from typing import Any, Generic, TypeVar

from steps.backups.binlogs.archive.documents import FOLDER as BINLOGS
from steps.backups.catalog.listing import VERIFICATIONS
from steps.backups.dumps.layout import FOLDER
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.retry import ObjectUnreadable
from steps.clients.s3.settings import Settings
from steps.core.errors import StepError
from tiphys.fleet.stored import HISTORY, Manifests
from tiphys.runs.errors import ToolError
from tiphys.runs.s3 import open_bucket

CONNECTIONS = 64
"""Connection pool size of an S3 client. The threads that read clusters and manifests all share this pool."""

_T = TypeVar("_T")


class Buckets:
    """Opens each bucket once. Namespaces whose settings differ only in the key prefix share a client."""

    def __init__(self, opened: ExitStack, pool: Executor) -> None:
        self._opened, self._pool = opened, pool
        self._clients = _Once[Any]()
        self._unprefixed = _Once[bool]()
        self._manifests = _Once[Manifests]()

    def manifests(self, settings: Settings) -> Manifests:
        """Return a bucket's manifest reader. Raise ToolError or StepError if the bucket cannot be opened."""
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


class _Once(Generic[_T]):
    """A thread-safe cache that computes one value per `Settings`.

    Concurrent callers wait for the first caller's computation, and receive its result or its exception.
    """

    def __init__(self) -> None:
        self._lock = threading.Lock()
        # Use a list instead of a dict, because `Settings` is not hashable.
        self._known: list[tuple[Settings, Future[_T]]] = []

    def get(self, settings: Settings, compute: Callable[[], _T]) -> _T:
        own: Future[_T] = Future()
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
    try:
        client = settings.client(CONNECTIONS)
    except StepError as error:
        raise ToolError(str(error)) from error
    # Load the paginator's model now. botocore loads it lazily without a lock, so every thread would load it again.
    client.get_paginator("list_objects_v2")
    return client
