"""Runs the checks of several clusters at a time, so that a cluster that hangs costs only its own result."""

import gc
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import Future, wait
from contextlib import contextmanager
from functools import partial

from steps.core.errors import StepError, TimedOut
from steps.core.termination import abandon_threads
from steps.core.threads import start_daemon
from steps.orchestration.inspection.examine import CheckedCluster

Result = CheckedCluster | StepError
_SLOTS = 8
_SLOT_SECONDS = 120.0
"""Time after which a hung check frees its slot. With less, too many checks would share the memory of a slow pod."""
_STORE_SECONDS = 30.0
_GC_THRESHOLD = 50_000
"""Allocations between garbage collections. With the default, collections take half of the CPU time."""


@contextmanager
def _fewer_collections() -> Iterator[None]:
    usual = gc.get_threshold()
    gc.set_threshold(_GC_THRESHOLD)
    try:
        yield
    finally:
        gc.set_threshold(*usual)


@_fewer_collections()
def check_concurrently(
    checks: Mapping[str, Callable[[], CheckedCluster]], deadline: float, store: Callable[[dict[str, Result]], None]
) -> dict[str, Result]:
    """Return each cluster's result. It is `TimedOut` if the check has not ended by `deadline`, a monotonic time.

    `store` regularly receives the results so far, so that they remain if the step is killed.
    """
    slots = threading.Semaphore(_SLOTS)

    def run(check: Callable[[], CheckedCluster]) -> CheckedCluster:
        with slots:
            running = start_daemon(check)
            wait([running], _SLOT_SECONDS)
        return running.result()

    futures = {name: start_daemon(partial(run, check)) for name, check in checks.items()}
    while True:
        pending = wait(futures.values(), min(_STORE_SECONDS, deadline - time.monotonic())).not_done
        results = {name: _result(name, future) for name, future in futures.items()}
        if not pending:
            return results
        if time.monotonic() >= deadline:
            abandon_threads()
            return results
        store(results)


def _result(name: str, future: Future[CheckedCluster]) -> Result:
    if not future.done():
        return TimedOut(f"The check of {name} did not end in time. Run check-cluster for it.")
    try:
        return future.result()
    except StepError as error:  # An error such as a missing Secret must not hide the other clusters.
        return error
