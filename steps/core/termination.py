"""The end of a process: graceful handling of SIGTERM, which Argo sends to stop a step, and a fast exit."""

import atexit
import gc
import os
import signal
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from steps.core.errors import Refused, VerdictAborted

_abandoned = threading.Event()


def stop_on_sigterm() -> Callable[[], str]:
    """Catch SIGTERM, and return a function that gives the reason to stop, or "" if no signal has arrived.

    This lets a drill end its fault and save its measurement before it exits.
    """
    reasons: list[str] = []
    signal.signal(signal.SIGTERM, lambda *_: reasons.append("the step received a stop signal (SIGTERM)"))
    return lambda: reasons[0] if reasons else ""


@contextmanager
def fail_on_sigterm() -> Iterator[None]:
    """Convert SIGTERM to SystemExit with code 143, so that cleanup code in the block runs."""
    before = signal.signal(signal.SIGTERM, lambda number, _frame: sys.exit(128 + number))
    try:
        yield
    finally:
        signal.signal(signal.SIGTERM, before)


def skip_collection_at_exit() -> None:
    """Leave the objects that remain at exit to the operating system. Call this from a program's entry point.

    Python would otherwise free every class and function of the imported libraries, which takes a fifth of a short
    step's CPU time. Exit handlers still run and the standard streams are still flushed, but any other file must be
    closed explicitly.
    """
    atexit.register(gc.freeze)


def abandon_threads() -> None:
    """Let the `step` program exit although a thread hangs. Python would wait for every thread of a pool."""
    _abandoned.set()


@contextmanager
def exiting_despite_threads() -> Iterator[None]:
    """Surround a program, to end it immediately if it exits after `abandon_threads`."""
    try:
        yield
    except SystemExit as ending:
        if _abandoned.is_set():
            os._exit(int(ending.code or 0))
        raise


def abort_if_stopped(stop_reason: Callable[[], str]) -> None:
    """Raise VerdictAborted if the step has been asked to stop.

    Argo starts the exit handler while a stopped step still runs, so a later change could undo the rollback.
    """
    if reason := stop_reason():
        raise VerdictAborted(f"Stopped: {reason}.")


def refuse_if_stopped(stop_reason: Callable[[], str]) -> None:
    """Raise Refused if the step has been asked to stop. Call this just before the first change."""
    if reason := stop_reason():
        raise Refused(f"Stopped before the first change: {reason}. Nothing was changed.")
