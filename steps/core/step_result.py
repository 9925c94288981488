"""Writes the end of a step for Argo: the termination message, the run's summary and the exit code."""

import contextlib
import os
import sys
from pathlib import Path
from typing import Any, NoReturn

import click

from steps.core import advice
from steps.core.errors import StepError
from steps.core.log import log
from steps.core.outputs import printable_outputs, write_missing_summary, write_next, write_outputs
from steps.core.terminal import escape_controls

RUNBOOK = "TIPHYS_RUNBOOK"
"""Environment variable with the name of the runbook whose output `next` the step writes."""
TERMINATION_LOG = Path(os.environ.get("STEP_TERMINATION_LOG", "/dev/termination-log"))
"""File that the kubelet mounts into each container. Argo shows its content as the message of a failed step."""
MAX_REASON_LENGTH = 1000
"""Maximum length of a termination message. The kubelet cuts off the start of messages over 4,096 bytes."""


def exit_with_error(error: StepError, seconds: float = 0.0) -> NoReturn:
    """Log a failure, write the outputs and the termination message, and exit with the error's exit code."""
    record_reason(str(error))
    write_outputs(error.outputs)
    summarize_run(error.outputs, str(error))
    write_next(error.advice, error.outputs)
    failure = {
        "error": type(error).__name__,
        "exit_code": error.exit_code,
        "message": str(error),
        "seconds": seconds,
    }
    log("step-failed", **{**failure, **printable_outputs(error.outputs), **failure})
    if not sys.stderr.isatty():
        click.echo(escape_controls(f"Error: {error}"), err=True)
    sys.exit(error.exit_code)


def record_reason(reason: str) -> None:
    """Write the container's termination message. Outside a pod the file does not exist, and is not created."""
    with contextlib.suppress(OSError), TERMINATION_LOG.open("r+", encoding="utf-8", errors="replace") as file:
        file.write(one_line(reason))
        file.truncate()


def record_usage_error(message: str) -> None:
    """Write the result of a step whose options are invalid. click prints the message and exits."""
    record_reason(message)
    summarize_run(None, message)
    if RUNBOOK in os.environ:
        write_next([correction(message)])


def summarize_run(outputs: Any, failure: str = "") -> None:
    if RUNBOOK in os.environ:
        write_missing_summary(outputs, one_line(failure))


def correction(error: str) -> advice.Advice:
    return advice.Advice(reason=one_line(error), manual=advice.CORRECT_THE_REQUEST, generic=True)


def one_line(reason: str) -> str:
    line = escape_controls(" ".join(reason.split()))
    return f"{line[:MAX_REASON_LENGTH]}..." if len(line) > MAX_REASON_LENGTH else line
