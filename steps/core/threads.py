"""Runs functions in other threads."""

import threading
from collections.abc import Callable, Collection, Iterable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager


def map_in_threads[Item, Result](
    function: Callable[[Item], Result], items: Collection[Item], most: int | None = None
) -> list[Result]:
    """Return `function(item)` for each item, in order. Each call has its own thread, with at most `most` at a time."""
    with ThreadPoolExecutor(most or max(1, len(items))) as pool:
        return list(pool.map(function, items))


def start_daemon[Result](function: Callable[[], Result]) -> Future[Result]:
    """Call a function that may hang. Unlike a thread of a pool, its thread does not keep the step from exiting."""
    future: Future[Result] = Future()

    def run() -> None:
        try:
            future.set_result(function())
        except Exception as error:
            future.set_exception(error)

    threading.Thread(target=run, daemon=True).start()
    return future


@contextmanager
def in_background(work: Callable[[threading.Event], None], wait_seconds: float | None = 0) -> Iterator[None]:
    """Run `work` in a thread. It must return when the event is set, which happens at the end of the block.

    Args:
        wait_seconds: Time to wait for the thread after that, or None for no limit.
    """
    stopped = threading.Event()
    thread = threading.Thread(target=work, args=(stopped,), daemon=True)
    thread.start()
    try:
        yield
    finally:
        stopped.set()
        thread.join(wait_seconds)


def run_workers[Item](work: Callable[[Item], None], arguments: Collection[Item], stopped: threading.Event) -> None:
    """Run `work` for each argument in its own thread. If any thread fails, set `stopped` and raise its error."""

    def run(argument: Item) -> None:
        try:
            work(argument)
        except BaseException:
            stopped.set()
            raise

    map_in_threads(run, arguments)


def share_work[Item](work: Callable[[Iterator[Item]], None], items: Iterable[Item], workers: int) -> None:
    """Run `work` in several threads. Each gets an iterator that takes items until none is left or a thread fails."""
    pending, lock, stopped = iter(items), threading.Lock(), threading.Event()

    def take() -> Item | None:
        with lock:
            return None if stopped.is_set() else next(pending, None)

    run_workers(work, [iter(take, None) for _ in range(workers)], stopped)
