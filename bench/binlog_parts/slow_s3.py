"""Adds a delay to each request of an S3 client, and records the requests."""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from steps.clients.s3.bucket import Bucket


@contextmanager
def delayed(bucket: Bucket, seconds: float) -> Iterator[list[tuple[str, str]]]:
    """Delay each request within the block, and yield a list that collects the method and URL of each request."""
    requests: list[tuple[str, str]] = []

    def wait(request: Any, **_: object) -> None:
        requests.append((request.method, request.url))
        time.sleep(seconds)

    bucket.client.meta.events.register("before-send.s3", wait)
    try:
        yield requests
    finally:
        bucket.client.meta.events.unregister("before-send.s3", wait)
