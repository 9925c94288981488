"""Runs S3 requests concurrently and yields their results in order."""

from collections import deque
from collections.abc import Callable, Generator, Iterable
from concurrent.futures import ThreadPoolExecutor
from itertools import islice

THREADS = 32
"""Number of concurrent requests. More would not help: at 30 ms per request, the process is already CPU-bound."""
WINDOW = 2 * THREADS
"""Maximum number of results that `map_ahead` computes before the caller consumes them."""


def map_ahead[Item, Result](
    function: Callable[[Item], Result], items: Iterable[Item], window: int = WINDOW
) -> Generator[Result]:
    """Yield `function(item)` for each item in order, computing up to `window` results ahead in threads.

    If a call fails, its exception is raised in place of its result. Closing the generator cancels the calls that have
    not started and waits for the running ones.
    """
    pool = ThreadPoolExecutor(min(THREADS, window), thread_name_prefix="s3-ahead")
    submitted = (pool.submit(function, item) for item in items)
    try:
        pending = deque(islice(submitted, 1))
        while pending:
            # Start with one request and add one more after each result, so that the first result arrives quickly.
            pending.extend(islice(submitted, min(2, window - len(pending))))
            yield pending.popleft().result()
            pending = pending or deque(islice(submitted, 1))
    finally:
        pool.shutdown(cancel_futures=True)
