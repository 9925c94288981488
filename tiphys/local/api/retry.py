"""Retries updates that conflict with concurrent writes."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import TypeVar

from tiphys.local.api.errors import Conflict

TRIES = 10
PAUSE_SECONDS = 0.01

T = TypeVar("T")


async def retry_on_conflict(change: Callable[[], Awaitable[T]]) -> T:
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
