"""Argument parsing, logging and signal handling shared by the platform's components.

Each component runs in the foreground as ``python -m tiphys.local.<part> --home HOME``. It logs one JSON object per line
to stderr and stops cleanly on SIGTERM or SIGINT.
"""

import argparse
import asyncio
import ctypes
import json
import logging
import os
import signal
import sys
from collections.abc import Callable, Coroutine, Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from steps.core.termination import skip_collection_at_exit
from tiphys.local.process.settings import PLATFORM_VARIABLE, default_home

RESTARTS = "PART_RESTARTS"
"""Environment variable with the number of times that the supervisor has restarted a component."""

_STANDARD_ATTRIBUTES = frozenset(vars(logging.makeLogRecord({}))) | {"message", "asctime", "taskName"}
_PR_SET_PDEATHSIG = 1  # This `prctl` option is defined in <linux/prctl.h>.
_libc = ctypes.CDLL(None, use_errno=True)


class JsonLines(logging.Formatter):
    """Formats log records as JSON objects with the keys time, level, part, logger and event, plus `extra` fields."""

    def __init__(self, part: str):
        super().__init__()
        self.part = part

    def format(self, record: logging.LogRecord) -> str:
        line: dict[str, Any] = {
            "time": datetime.fromtimestamp(record.created, UTC).isoformat(timespec="milliseconds"),
            "level": record.levelname.lower(),
            "part": self.part,
            "logger": record.name,
            "event": record.getMessage(),
        }
        line |= {key: value for key, value in vars(record).items() if key not in _STANDARD_ATTRIBUTES}
        if record.exc_info:
            line["trace"] = self.formatException(record.exc_info)
        return json.dumps(line, default=str)


def log_json_lines(part: str, level: int = logging.INFO) -> None:
    handler = logging.StreamHandler(sys.stderr)
    handler.setFormatter(JsonLines(part))
    logging.basicConfig(level=level, handlers=[handler], force=True)


def die_with_parent() -> None:
    """Ask the Linux kernel to send SIGTERM to this process when its parent dies. Use it as a ``preexec_fn``."""
    _libc.prctl(_PR_SET_PDEATHSIG, signal.SIGTERM)


def run_part(part: str, run: Callable[[Path], Coroutine[Any, Any, int | None]], argv: Sequence[str] = ()) -> int:
    """Run a platform component until it returns or receives a stop signal.

    Args:
        run: The component's main coroutine function. It receives the platform directory, may return an exit code, and
            is cancelled on SIGTERM or SIGINT.
        argv: Command-line arguments. If empty, ``sys.argv`` is used.

    Returns:
        The exit code, which is 0 after a stop signal.
    """
    parser = argparse.ArgumentParser(prog=f"python -m tiphys.local.{part}")
    parser.add_argument("--home", type=Path, default=default_home(), help="directory that holds the platform's data")
    home: Path = parser.parse_args(argv or None).home.absolute()
    os.environ[PLATFORM_VARIABLE] = str(home)
    return run_until_signal(part, run(home))


def run_until_signal(part: str, work: Coroutine[Any, Any, int | None]) -> int:
    """Run `work` as the component `part` until it returns or receives a stop signal. Return the exit code."""
    # Create files with owner-only permissions, because other users may be able to read the platform directory.
    os.umask(0o077)
    log_json_lines(part)
    skip_collection_at_exit()
    return asyncio.run(_run_until_signal(work))


async def _run_until_signal(work: Coroutine[Any, Any, int | None]) -> int:
    """Run `work` and cancel it on SIGTERM or SIGINT."""
    task = asyncio.ensure_future(work)
    is_stopping = False

    def stop() -> None:
        nonlocal is_stopping
        if not is_stopping:  # A second cancellation would interrupt the cleanup, and leave processes behind.
            task.cancel()
        is_stopping = True

    loop = asyncio.get_running_loop()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, stop)
    try:
        return await task or 0
    except asyncio.CancelledError:
        if is_stopping:
            return 0
        raise
