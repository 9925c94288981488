"""The live progress display of ``tiphys up`` and ``tiphys down``."""

import sys
import time
from types import TracebackType

from rich.console import Console
from rich.live import Live
from rich.spinner import Spinner
from rich.table import Table
from rich.text import Text

from tiphys.local.platform.readiness import Readiness

MARKS = {
    "ready": Text("✓", "green"),
    "stopped": Text("✓", "green"),
    "failed": Text("✗", "red"),
    "restarting": Text("!", "red"),
    "absent": Text("-", "dim"),
}


class LiveList:
    """A live table of names, states and elapsed times. Without a terminal, it prints one line per change."""

    def __init__(self, names: list[str]):
        """Start with one row for each of `names`. `show` can add more rows later."""
        self.console = Console(stderr=True)
        self.started = time.monotonic()
        self.rows: dict[str, Readiness] = {name: Readiness("starting") for name in names}
        self.settled: dict[str, float] = {}
        self.live = Live(get_renderable=self._table, console=self.console, refresh_per_second=8)

    def __enter__(self) -> LiveList:
        if sys.stderr.isatty():
            self.live.start()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if self.live.is_started:
            self.live.stop()

    def show(self, name: str, readiness: Readiness) -> None:
        previous = self.rows.get(name)
        self.rows[name] = readiness
        seconds = time.monotonic() - self.started
        if not _is_final(readiness.state):
            self.settled.pop(name, None)
        elif name not in self.settled:
            self.settled[name] = seconds
        has_changed = (
            previous is None
            or previous.state != readiness.state
            or readiness.state == "stopping"
            and previous.detail != readiness.detail
        )
        if not self.live.is_started and has_changed:
            detail = f": {readiness.detail}" if readiness.detail else ""
            self.console.print(f"{seconds:6.1f} s  {name} {readiness.state}{detail}", highlight=False, soft_wrap=True)

    def _table(self) -> Table:
        table = Table.grid(padding=(0, 2))
        now = time.monotonic() - self.started
        for name, row in self.rows.items():
            symbol = MARKS.get(row.state) or Spinner("dots")
            seconds = self.settled.get(name, now)
            table.add_row(symbol, name, row.state, Text(f"{seconds:.1f} s", "dim"), Text(row.detail, "dim"))
        return table


def _is_final(state: str) -> bool:
    return state in ("ready", "absent", "failed", "stopped")
