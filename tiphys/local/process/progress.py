"""Progress reporting for long operations, as a bar on a terminal or as occasional log lines otherwise."""

import logging
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager

# Image builds that download MySQL have no terminal, and do not have rich installed.
lazy from rich.console import Console
lazy from rich.progress import BarColumn, Progress, SpinnerColumn, TextColumn, TimeElapsedColumn

Report = Callable[[str, float | None], None]
"""Progress callback. It receives the current activity and the completed fraction (0 to 1, or None if unknown)."""

log = logging.getLogger(__name__)


def silent(_message: str, _fraction: float | None) -> None:
    """Discard a progress report."""


@contextmanager
def shown(title: str, steps: float = 0.25) -> Iterator[Report]:
    """Display progress on stderr and yield the callback that updates it.

    Args:
        title: Name of the whole operation.
        steps: If stderr is not a terminal, log a line each time progress advances by this fraction.
    """
    if not sys.stderr.isatty():
        yield _log_reporter(title, steps)
        return

    bar = Progress(
        SpinnerColumn(),
        TextColumn("{task.fields[title]}"),
        BarColumn(bar_width=30),
        TextColumn("{task.description}"),
        TimeElapsedColumn(),
        console=Console(stderr=True),
        transient=True,
    )
    with bar:
        task = bar.add_task("", total=1.0, title=title)

        def report(message: str, fraction: float | None) -> None:
            bar.update(task, description=message, completed=fraction, total=None if fraction is None else 1.0)

        yield report


def _log_reporter(title: str, steps: float) -> Report:
    """Return a callback that logs a line whenever the message changes or progress advances by `steps`."""
    last: tuple[str, float] = ("", 0.0)

    def report(message: str, fraction: float | None) -> None:
        nonlocal last
        completed = fraction or 0.0
        if message != last[0] or completed - last[1] >= steps:
            last = (message, completed)
            log.info("%s: %s%s", title, message, "" if fraction is None else f" ({fraction:.0%})")

    return report
