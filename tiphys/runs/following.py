"""Follows a run, showing a live tree on a terminal or one line per change otherwise."""

import math
import sys
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from textwrap import shorten, wrap
from typing import Any, Protocol

from rich.console import Console, ConsoleOptions, RenderableType
from rich.constrain import Constrain
from rich.live import Live
from rich.segment import Segment
from rich.text import Text
from rich.tree import Tree

from steps.clients.kube.api import Object
from steps.clients.kube.errors import NotFound, Unreachable
from steps.clients.kube.failures import NOTIFY, next_of
from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import OVER, outputs_of
from steps.core import advice
from steps.core.polling import poll
from steps.core.terminal import escape_controls, unescaped
from steps.core.timestamps import parse_time
from tiphys.argo.nodes import (
    Row,
    cause_of,
    compact_duration,
    phase_of,
    readable_message,
    rows,
    seconds_of,
    waits_for,
    working_steps,
)
from tiphys.clients.user import UserClient
from tiphys.errors import ToolError
from tiphys.runs.log_lines import PROGRESS, StepMessage
from tiphys.runs.results import FOR_PROGRAMS, STYLES, is_listed, next_lines
from tiphys.runs.step_messages import StepMessages
from tiphys.runs.undelivered import require_no_letter
from tiphys.runs.wrapping import fitted

POLL_SECONDS, MAX_POLL_SECONDS = 0.4, 5.0
IDLE_SHARE = 0.05
"""The pause between reads, as a share of the time for which the run has not changed."""
LETTER_SECONDS = 3.0
"""Time before a dead letter explains a missing run. A corrected event may have reused the key of a rejected one."""
FAILED = ("Failed", "Error")
DONE = (*OVER, "Skipped", "Omitted")
OUTAGE_SECONDS = 600.0
"""How long to keep following a run while the API server is unreachable."""
MAX_MESSAGE_LINES = 4
"""Maximum number of lines for a step's message on a terminal."""
MAX_MESSAGE_CHARACTERS = 400
"""Maximum length of a step's message in line-by-line output."""
PROGRESS_SECONDS = 60.0
"""Minimum interval between two progress lines for a step."""
STARTING = ("", "PodInitializing", "ContainerCreating")
"""The messages of a step that starts or runs normally."""
ICONS = {
    "Pending": ("◌", "dim"),
    "Running": ("●", "cyan"),
    "Suspended": ("‖", "yellow"),
    "Succeeded": ("✔", "green"),
    "Failed": ("✖", "red"),
    "Error": ("✖", "red"),
    "Skipped": ("○", "dim"),
    "Omitted": ("○", "dim"),
}


class Display(Protocol):
    def show(self, workflow: Object, step_messages: StepMessages) -> None:
        """Show a run's state, and the messages of its steps."""

    def close(self) -> None:
        """Stop the display, leaving its last state on the screen."""


def follow(
    cluster: UserClient,
    name: str,
    *,
    timeout: float | None,
    appear: float = 3.0,
    verbose: bool = False,
    check: Callable[[Object], None] | None = None,
) -> Object:
    """Display a run until it ends, and return the final Workflow.

    Args:
        timeout: Maximum wait in seconds, or None for no limit.
        appear: Seconds to wait for the run to be created. A webhook responds before its run exists.
        verbose: Whether to show all of Argo's nodes, and each change of their state.
        check: Function that gets the finished run before it is shown, and raises an error if it is the wrong one.

    Raises:
        StepError: The run did not end in time, or the API server was unreachable for too long.
    """
    seconds = math.inf if timeout is None else timeout
    last_response = last_change = 0.0
    workflow: Object | None = None
    step_messages = StepMessages(cluster)
    display: Display = LiveTree(verbose) if sys.stderr.isatty() else ChangeLines(verbose)
    try:
        for elapsed in (attempts := poll(seconds, interval=POLL_SECONDS)):
            try:
                previous, workflow = workflow, cluster.workflow(name)
                last_response = elapsed
                last_change = last_change if workflow == previous else elapsed
                attempts.interval = min(max(POLL_SECONDS, IDLE_SHARE * (elapsed - last_change)), MAX_POLL_SECONDS)
                if check and phase_of(workflow) in OVER:
                    check(workflow)
                step_messages.poll(workflow)
                step_messages.explain_wait(workflow)
                display.show(workflow, step_messages)
                if phase_of(workflow) in OVER:
                    return workflow
            except NotFound:
                if workflow is not None:
                    raise ToolError(f"run {name} was deleted before it ended") from None
                if elapsed > min(appear, LETTER_SECONDS):
                    require_no_letter(cluster, name)
                if elapsed > appear:
                    raise
            except Unreachable as error:
                if elapsed - last_response > (OUTAGE_SECONDS if workflow else appear):
                    raise Unreachable(
                        f"{error}. This does not stop a run, which continues in the cluster. Follow it with "
                        f"`tiphys wait {name} -n {cluster.namespace}`"
                    ) from error
        raise ToolError(_describe_timeout(name, workflow, seconds, f"{name} -n {cluster.namespace}"))
    finally:
        display.close()


def _describe_timeout(name: str, workflow: Object | None, timeout: float, run: str) -> str:
    problem = f"{name} has not ended within {timeout:g} s"
    if workflow is None:
        return f"{problem}: the API server does not respond; retry with `tiphys wait {run}`"
    if action := waits_for(workflow):
        return f"{problem}: it {action}"
    state = phase_of(workflow)
    return f"{problem} and is still {state}. Follow it with `tiphys wait {run}`, or stop it with `tiphys stop {run}`"


def _rows_with_messages(workflow: Object, messages: Mapping[str, str]) -> list[Row]:
    return [replace(row, message=messages.get(row.id) or row.message) for row in rows(workflow)]


def _failed_steps(steps: list[Row]) -> list[Row]:
    """Return the failed steps, without the notification, whose failure never causes a run to fail."""
    return [row for row in steps if row.pod and row.phase in FAILED and row.name != NOTIFY]


def _headline(workflow: Object, steps: list[Row]) -> str:
    """Return the run's message or, if the run failed, the messages of its failed steps."""
    if phase_of(workflow) in FAILED:
        name = name_of(workflow)
        if failed := _failed_steps(steps):
            # Omit the step's name if it equals the run's name, as it does in a single-step run.
            return "; ".join(f"{'' if row.name == name else f'{row.name}: '}{row.message}" for row in failed)
        return cause_of(workflow)
    return readable_message(workflow, str((workflow.get("status") or {}).get("message") or ""))


class EscapingConsole(Console):
    """A console that escapes the control characters in a text, but keeps its own colors and cursor movements."""

    def render(self, renderable: RenderableType, options: ConsoleOptions | None = None) -> Iterable[Segment]:
        for segment in super().render(renderable, options):
            yield segment if segment.control else Segment(escape_controls(segment.text), segment.style)


class LiveTree:
    """Displays a run as a continuously updated tree on the terminal."""

    def __init__(self, verbose: bool) -> None:
        self._verbose = verbose
        self._console = EscapingConsole(file=unescaped(sys.stderr))
        self._live = Live(console=self._console, refresh_per_second=8, transient=False)
        self._live.start()

    def show(self, workflow: Object, step_messages: StepMessages) -> None:
        # Leave room for the ^C that Ctrl-C prints. Otherwise the line wraps and is never erased.
        width = self._console.width - len("^C") - 1
        lines = {key: each.text for key, each in step_messages.latest.items()}
        for notice in step_messages.new_notices():
            self._console.print(Text(notice))
        self._live.update(Constrain(tree(workflow, lines, width, step_messages.errors, self._verbose), width))

    def close(self) -> None:
        self._live.stop()


def tree(
    workflow: Object,
    lines: Mapping[str, str],
    width: int,
    messages: Mapping[str, str],
    verbose: bool,
) -> Tree:
    """Return a tree with each step's icon, name, duration and message, and each running step's latest log message."""
    name, line_width = name_of(workflow), max(width - 1, 20)
    steps = _rows_with_messages(workflow, messages)
    message = _headline(workflow, steps)
    if not verbose:
        steps = working_steps(workflow, steps)
        message = "" if any(row.message and row.depth for row in _failed_steps(steps)) else message
        steps = [replace(row, message="see below") if _is_repeated(workflow, row) else row for row in steps]
    root = Tree(label(Row("", 0, name, phase_of(workflow), message, seconds_of(workflow), "", 1)))
    branches = [root]
    for row in steps:
        # Hide the entrypoint node. Its steps and the exit handler appear directly below the run's heading.
        del branches[max(row.depth, 1) :]
        branch = root if row.depth == 0 and row.name == name else branches[-1].add(label(row))
        if row.depth > 0:
            branches.append(branch)
        if row.id in lines:
            wrapped = wrap(
                lines[row.id], max(line_width - 4 * len(branches), 20), max_lines=MAX_MESSAGE_LINES, placeholder=" ..."
            )
            branch.add(Text("\n".join(wrapped), style="dim"))
    return root


def _is_repeated(workflow: Object, row: Row) -> bool:
    return row.phase in FAILED and is_listed(workflow, row.message)


def label(row: Row) -> Text:
    icon, style = ICONS.get(row.phase, ("?", ""))
    text = Text.assemble((f"{icon} ", style), (row.name, "bold" if not row.id else ""))
    if row.seconds is not None and row.phase not in ("Skipped", "Omitted"):
        text.append(f"  {compact_duration(row.seconds)}", style="dim")
    if row.tries > 1:
        text.append(f"  try {row.tries}", style="yellow")
    if row.message:
        text.append(f"  {row.message}", style=style if row.phase in (*FAILED, "Suspended") else "dim")
    return text


class ChangeLines:
    """Prints to stderr each state change of a step or, unless `verbose`, only how it ends and what it waits for."""

    def __init__(self, verbose: bool) -> None:
        self._verbose = verbose
        self._states: dict[str, tuple[Any, ...]] = {}
        self._pending: set[tuple[str, str]] = set()
        self._printed: dict[str, str] = {}
        self._progress: dict[str, float] = {}

    def show(self, workflow: Object, step_messages: StepMessages) -> None:
        """Print the changes since the last call, each with the time at which it happened."""
        name = name_of(workflow)
        all_steps = _rows_with_messages(workflow, step_messages.errors)
        status = workflow.get("status") or {}
        at = parse_time(status.get("finishedAt")) or parse_time(status.get("startedAt"))
        failed_steps = [row.name for row in _failed_steps(all_steps) if row.message and row.name != name]
        headline = (
            f"{', '.join(failed_steps)} failed"
            if failed_steps and phase_of(workflow) in FAILED
            else _headline(workflow, all_steps)
        )
        run_row = Row("", 0, name, phase_of(workflow), headline, seconds_of(workflow), "", 1, at)
        # Timestamps are in whole seconds, so sort steps with the same timestamp by nesting depth.
        # Sorting by depth shows a parent step as starting before its child steps and ending after them.
        depths = {row.id: -row.depth if row.phase in DONE else row.depth for row in all_steps}
        shown = all_steps if self._verbose else working_steps(workflow, all_steps)
        steps = [row for row in shown if row.name != name]
        steps.sort(key=lambda row: (row.at or datetime.now(UTC), depths[row.id]))
        for row in [*steps, run_row] if run_row.phase in OVER else [run_row, *steps]:
            self._print_change(row)
        for row in all_steps:
            if message := step_messages.latest.get(row.id):
                self._print_message(row, message)
        for notice in step_messages.new_notices():
            print(notice, file=sys.stderr, flush=True)

    def close(self) -> None:
        """Do nothing. Printed lines need no cleanup."""

    def _print_message(self, row: Row, message: StepMessage) -> None:
        """Print a step's wait reason if it changed, or its progress at most once per `PROGRESS_SECONDS`."""
        now = time.monotonic()
        if not message.kind or message.text == self._printed.get(row.id):
            return
        if message.kind == PROGRESS:
            if now - self._progress.get(row.id, -PROGRESS_SECONDS) < PROGRESS_SECONDS:
                return
            self._progress[row.id] = now
        self._printed[row.id] = message.text
        text = shorten(message.text, MAX_MESSAGE_CHARACTERS, placeholder=" ...")
        print(f"{datetime.now():%H:%M:%S} {row.name}: {text}", file=sys.stderr, flush=True)

    def _print_change(self, row: Row) -> None:
        state = (row.phase, row.message)
        is_routine = bool(row.id) and row.phase in ("Pending", "Running") and row.message in STARTING
        if self._states.get(row.id) == state or (is_routine and not self._verbose):
            return
        if row.phase == "Pending":
            if (row.id, row.message) in self._pending:
                # A failing image pull alternates between two messages, so print each pending message only once.
                return
            self._pending.add((row.id, row.message))
        # Argo records only when a step starts and ends. Use the current time for any other state change.
        at = row.at if row.at and (row.phase in DONE or row.id not in self._states) else datetime.now(UTC)
        self._states[row.id] = state
        after = f" after {compact_duration(row.seconds)}" if row.seconds and row.phase in OVER else ""
        tail = f": {row.message}" if row.message else ""
        line = f"{at.astimezone():%H:%M:%S} {row.name} {row.phase}{after}{tail}"
        is_result = row.phase in FAILED and not self._verbose
        print("\n".join(fitted(line)) if is_result else line, file=sys.stderr, flush=True)


def summary(workflow: Object, *, leave_out: Sequence[str] = (), verbose: bool = True) -> list[Text]:
    """Format a run's global outputs as a two-column table, with the verdict first, and then its advice."""
    hidden = (*leave_out, *FOR_PROGRAMS)
    if next_of(workflow) or outputs_of(workflow).get(advice.NEXT) == "[]":
        hidden += (advice.NEXT,)
    outputs = {name: value for name, value in outputs_of(workflow).items() if value and name not in hidden}
    if "report" in outputs:
        # Label the `report` output as an S3 key, so that users do not mistake it for a local path.
        outputs["report (S3 key)"] = outputs.pop("report")
    if "plan" in outputs and "\n" not in outputs["plan"]:
        # Wrap the `plan` output if it is one line. Do not break at hyphens, which would split names such as `demo-0`.
        outputs["plan"] = "\n".join(wrap(outputs["plan"], 80, break_long_words=False, break_on_hyphens=False))
    longest = max(map(len, outputs), default=0)
    ordered = sorted(outputs.items(), key=lambda item: ("\n" in item[1], item[0] != "verdict", item[0]))
    # Multi-line values, such as a plan, come last and are not indented, because they need the full width.
    return [
        Text.assemble((f"{name:<{longest}}" + ("\n" if "\n" in value else "  "), "dim"), (value, STYLES.get(value, "")))
        for name, value in ordered
    ] + next_lines(workflow, verbose=verbose)
