"""Ending in good order when Argo tells a step to stop."""

from __future__ import annotations

import signal
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager


def stop_on_sigterm() -> Callable[[], str]:
    """Note a SIGTERM, by which Argo stops a step, instead of dying of it; return what says why to stop, or nothing.

    The drill then ends the fault, keeps what was measured, and goes.
    """
    reasons: list[str] = []
    signal.signal(signal.SIGTERM, lambda *_: reasons.append("the step was told to stop (SIGTERM)"))
    return lambda: reasons[0] if reasons else ""


@contextmanager
def fail_on_sigterm() -> Iterator[None]:
    """End at a SIGTERM with its usual exit code, but through the block's clean-up."""
    before = signal.signal(signal.SIGTERM, lambda number, _frame: sys.exit(128 + number))
    try:
        yield
    finally:
        signal.signal(signal.SIGTERM, before)
