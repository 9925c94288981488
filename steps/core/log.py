"""Step logging to stderr: JSON lines in a container, or readable lines and a progress bar on a terminal."""

import json
import os
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from functools import cache
from pathlib import Path
from typing import Any, NamedTuple

from steps.core import polling
from steps.core.terminal import escape_controls, unescaped

SLOWEST = 30.0
"""Maximum interval between progress reports, in seconds."""

_state = {"step": "", "bar": ""}
_write_lock = threading.RLock()


class Event(NamedTuple):
    """A log event as defined in `events.txt`. `level` is "info", "warning" or "error"."""

    level: str
    meaning: str


@cache
def events() -> dict[str, Event]:
    """Return every event that the steps log, by name. An event of a single runbook is defined in its package."""
    core = Path(__file__).parent
    files = [core / "events.txt", *core.parent.glob("runbooks/*/events.txt")]
    lines = sorted(line for file in files for line in file.read_text(encoding="utf-8").splitlines())
    parts = (line.split(maxsplit=2) for line in lines if not line.startswith("#"))
    return {name: Event(level, meaning) for name, level, meaning in parts}


def set_step(name: str) -> None:
    """Set the step name for subsequent log lines."""
    _state["step"] = name


def log(event: str, **fields: Any) -> None:
    """Write one log line. Fields are not redacted, so never pass a secret.

    Args:
        event: Event name in `noun-verb` form, such as "member-restarted". Its level is defined in `events.txt`.
    """
    level = events()[event].level if event in events() else "info"
    if sys.stderr.isatty():
        if _state["bar"]:
            # Erase the progress bar before printing. The next progress update redraws the bar below the log line.
            print("\r\x1b[K", end="", file=unescaped(sys.stderr))
        details = "  ".join(escape_controls(f"{key}={value}") for key, value in fields.items())
        alert = "" if level == "info" else f"{level.upper()} "
        print(f"{datetime.now():%H:%M:%S} {alert + event:<28} {details}", file=sys.stderr, flush=True)
        return
    line = {
        "time": datetime.now(UTC).isoformat(timespec="milliseconds"),
        "event": event,
        "workflow": os.environ.get("TIPHYS_WORKFLOW", ""),
        "step": _state["step"],
        **fields,
        "level": level,
    }
    text = json.dumps(line, default=str) + "\n"
    with _write_lock:
        # Write the text and its newline in one call. With `print()`, another thread could write between the two.
        sys.stderr.write(text)
        sys.stderr.flush()


class Progress:
    """Reports the percentage, rate and ETA of a long operation.

    On a terminal, it draws a progress bar. Otherwise it logs at most one line every `interval` seconds. That interval
    grows to a twentieth of the elapsed time, up to `SLOWEST` seconds. `total` may be an estimate, so only `finish`
    reports 100 percent. Argo's progress file (``ARGO_PROGRESS_FILE``) is also updated, if set.
    """

    def __init__(self, what: str, total: int, unit: str, interval: float = 2.0) -> None:
        self.what, self.total, self.unit, self.interval = what, max(total, 1), unit, interval
        self.done = 0
        self._started = self._last = polling.now()
        self._lock = threading.Lock()

    def advance(self, amount: int) -> None:
        """Add `amount` completed units, and report progress if a report is due. Any thread may call this."""
        with self._lock:
            self.done += amount
            now = polling.now()
            if now - self._last >= self.pause(now - self._started):
                self._last = now
                self._report(now)

    def pause(self, elapsed: float) -> float:
        """Return the interval between reports, in seconds, for an operation that has run for `elapsed` seconds."""
        return 0.2 if sys.stderr.isatty() else min(max(self.interval, elapsed / 20), SLOWEST)

    def finish(self) -> None:
        """Report that the operation is complete, even if no progress report is due."""
        self._report(polling.now(), ended=True)
        if sys.stderr.isatty():
            print(file=sys.stderr)
            _state["bar"] = ""

    def _report(self, now: float, *, ended: bool = False) -> None:
        rate = self.done / max(now - self._started, 1e-6)
        total = max(self.total, self.done)
        percent = 100.0 * self.done / total
        percent = 100.0 if ended else min(percent, 99.9)
        eta = (total - self.done) / rate if rate else 0.0
        if path := os.environ.get("ARGO_PROGRESS_FILE"):
            Path(path).write_text(f"{self.done}/{total}\n")
        if sys.stderr.isatty():
            _state["bar"] = self.what
            bar = ("█" * int(percent / 4)).ljust(25, "·")
            title = escape_controls(self.what)
            print(
                f"\r{title[:24]:<24} {bar} {int(percent):3d}%  {rate:,.0f} {self.unit}/s  ETA {eta:3.0f} s ",
                end="",
                file=unescaped(sys.stderr),
                flush=True,
            )
            return
        log(
            "progress-reported",
            what=self.what,
            percent=round(percent, 1),
            done=self.done,
            total=total,
            unit=self.unit,
            rate=round(rate, 1),
            eta_seconds=round(eta, 1),
        )


@contextmanager
def progress(what: str, total: int, unit: str) -> Iterator[Progress]:
    """Yield a :class:`Progress`, and report completion if the block ends without an error."""
    bar = Progress(what, total, unit)
    yield bar
    bar.finish()
