"""Parses the steps' JSON log lines and formats them for display."""

import json
import re
from collections.abc import Iterable, Iterator
from datetime import datetime
from typing import Any, NamedTuple

_STANDARD_FIELDS = ("time", "level", "event", "workflow", "step")

_PROGRESS = "progress-reported"
_FAILURES = ("step-failed", "step-crashed")
_BLOCKED = ("pod-stuck", "eviction-blocked")
_RETRIES = ("s3-request-retried", "restore-interrupted")

# Argo's executor writes to the step's log too, and marks its own lines with `argo=true`.
# Argo's executor also logs a failed command's exit status (see root.go and emissary.go in cmd/argoexec/commands).
_EXECUTOR = re.compile(r"time=\S+ level=\w+ msg=.* argo=true( .*)?")
_EXECUTOR_ENDS = "sub-process exited"
_EXIT_STATUS = re.compile(r"Error: (exit status \d+|signal: .+)")


WAITING, PROGRESS = "waits", "progress"


class StepMessage(NamedTuple):
    """A step's latest log message.

    Attributes:
        kind: `WAITING` for a wait reason, `PROGRESS` for a progress report, or "" for any other message.
    """

    kind: str
    text: str


def without_executor(lines: Iterable[str]) -> Iterator[str]:
    """Yield a container's log lines, except those written by Argo's executor."""
    has_ended = False
    for line in lines:
        if _is_from_executor(line):
            has_ended = has_ended or _EXECUTOR_ENDS in line
        elif not (has_ended and _EXIT_STATUS.fullmatch(line)):
            yield line


def newest(lines: Iterable[str]) -> StepMessage | None:
    """Return a short form of a step's latest log message, or None if it has logged nothing."""
    step_lines = [line for line in without_executor(lines) if line.strip()]
    if not step_lines:
        return None
    fields = _fields(step_lines[-1])
    if missing := fields.get("missing") or fields.get("lacking"):
        return StepMessage(WAITING, f"waiting: {str(missing).removeprefix('waiting for ')}")
    if fields.get("event") in _BLOCKED:
        return StepMessage(WAITING, f"pod {fields.get('pod')}: {fields.get('why')}")
    if fields.get("event") == "drill-running":
        return StepMessage(WAITING, f"{fields.get('run')}: {fields.get('at')}")
    if fields.get("event") in _RETRIES:
        return StepMessage(WAITING, f"retrying: {fields.get('reason')}")
    if fields.get("event") == _PROGRESS:
        return StepMessage(PROGRESS, progress(fields))
    return StepMessage("", readable(step_lines[-1]))


def warnings_in(lines: Iterable[str]) -> list[str]:
    """Return the messages of the warnings that a step has addressed to the user."""
    return [str(fields.get("message")) for fields in map(_fields, lines) if fields.get("event") == "warning-given"]


def result_in(lines: Iterable[str]) -> str:
    """Return the summary or the verdict of a step that has finished successfully, or an empty string."""
    for fields in map(_fields, lines):
        if fields.get("event") == "step-finished":
            verdict = f"Verdict: {fields['verdict']}" if fields.get("verdict") else ""
            return str(fields.get("summary") or verdict)
    return ""


def readable(line: str) -> str:
    """Format a JSON log line as time, level (unless info), event and fields. Other lines are returned unchanged."""
    fields = _fields(line)
    if "event" not in fields:
        return line
    if fields["event"] == _PROGRESS:
        return f"{_time(fields)} {progress(fields)}".strip()
    details = "  ".join(f"{key}={_short(value)}" for key, value in fields.items() if key not in _STANDARD_FIELDS)
    level = str(fields.get("level", "info"))
    alert = "" if level == "info" else f"{level.upper()} "
    return f"{_time(fields)} {alert}{fields['event']}  {details}".strip()


def error_in(lines: list[str]) -> str:
    """Return the last error message in a step's log, or "" if there is none."""
    for line in reversed(list(without_executor(lines))):
        if line.startswith("Error: "):
            return line.removeprefix("Error: ")
        fields = _fields(line)
        if fields.get("event") in _FAILURES:
            return str(fields.get("message") or "")
    return ""


def progress(fields: dict[str, Any]) -> str:
    """Format a progress event with a bar, percentage, rate and ETA."""
    percent = float(fields.get("percent") or 0)
    bar = ("█" * int(percent / 10)).ljust(10, "·")
    rate = f"{float(fields.get('rate') or 0):,.0f} {fields.get('unit', '')}/s"
    return f"{fields.get('what', '')} {bar} {percent:.0f}%  {rate}  ETA {float(fields.get('eta_seconds') or 0):.0f}s"


def _is_from_executor(line: str) -> bool:
    if _EXECUTOR.fullmatch(line):
        return True
    fields = _fields(line)
    return fields.get("argo") is True and {"level", "msg"} <= set(fields) and "event" not in fields


def _fields(line: str) -> dict[str, Any]:
    """Parse a line as a JSON object. Return {} if it is not one."""
    try:
        value: Any = json.loads(line)
    except ValueError:
        return {}
    return value if isinstance(value, dict) else {}


def _time(fields: dict[str, Any]) -> str:
    try:
        return f"{datetime.fromisoformat(str(fields['time'])).astimezone():%H:%M:%S}"
    except KeyError, ValueError:
        return ""


def _short(value: Any) -> str:
    return value if isinstance(value, str) else json.dumps(value, ensure_ascii=False)
