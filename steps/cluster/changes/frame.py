"""The options, plan formatting and last checks that the runbooks for routine changes have in common."""

from __future__ import annotations

import textwrap
from collections.abc import Callable, Collection, Iterable
from typing import Protocol, TypeVar

import click

from steps.core.declare import option
from steps.core.errors import Refused
from steps.core.log import log
from steps.core.parameters import Text
from steps.core.report.text import DRY_RUN

WIDTH = 80
"""Maximum width of a plan or summary, in columns."""

DRY_RUN_REFUSED = f"{DRY_RUN} It would be refused:"

Function = TypeVar("Function", bound=Callable[..., object])


class Obstacle(Protocol):
    """A finding that stops a change unless its name is in the `accept` parameter."""

    @property
    def name(self) -> str: ...
    @property
    def seen(self) -> str: ...
    @property
    def means(self) -> str: ...


def findings_option(kind: Text, acceptable: Collection[str]) -> Callable[[Function], Function]:
    """Declare `--accept`, which takes the names of findings."""
    return option(
        "--accept",
        type=kind,
        default=None,
        help=f"Findings to ignore, separated by commas: {', '.join(acceptable)}. "
        "Each finding explains its consequence.",
    )


def member_timeout_option(action: str = "shut down, start and catch up") -> Callable[[Function], Function]:
    """Declare `--member-timeout-seconds` for a runbook that restarts servers."""
    return option(
        "--member-timeout-seconds",
        type=click.IntRange(0, 7200),
        default=0,
        help=f"Timeout in seconds for one member to {action}. 0 means the pod's grace period plus 600 s.",
    )


def log_obstacles(obstacles: Iterable[Obstacle], accepted: Collection[str]) -> None:
    for item in obstacles:
        log("obstacle-found", name=item.name, seen=item.seen, means=item.means, accepted=item.name in accepted)


def refuse_if_stopped(stop_reason: Callable[[], str]) -> None:
    """Raise Refused if the step has been asked to stop. Call this just before the first change."""
    if reason := stop_reason():
        raise Refused(f"Stopped before the first change: {reason}. Nothing was changed.")


def wrapped(text: str, prefix: str = "", *, indent: int = 2, width: int = WIDTH) -> list[str]:
    """Wrap text for a terminal, with `prefix` on the first line and `indent` spaces on the others."""
    return textwrap.wrap(text, width, initial_indent=prefix, subsequent_indent=" " * indent, break_on_hyphens=False)


def numbered(items: Iterable[str], width: int = WIDTH) -> list[str]:
    """Format items as a numbered list, wrapped for a terminal."""
    lines: list[str] = []
    for number, item in enumerate(items, start=1):
        lines += wrapped(item, f"{number:>3}. ", indent=5, width=width)
    return lines
