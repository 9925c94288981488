"""Report verdicts and the exceptions that turn them into exit codes."""

from enum import StrEnum

from steps.core.errors import StepError, VerdictAborted, VerdictFail, VerdictInvalid


class Outcome(StrEnum):
    PASS = "PASS"
    FAIL = "FAIL"
    INVALID = "INVALID"
    ABORTED = "ABORTED"


ERRORS: dict[Outcome, type[StepError]] = {
    Outcome.FAIL: VerdictFail,
    Outcome.INVALID: VerdictInvalid,
    Outcome.ABORTED: VerdictAborted,
}
"""The exception that a step raises for each verdict other than PASS."""

MARKS = {Outcome.PASS: "✓", Outcome.FAIL: "✕", Outcome.INVALID: "?", Outcome.ABORTED: "■"}
"""The symbol shown for each verdict in HTML reports."""


def seconds(value: float) -> str:
    """Format a duration, for example ``0.35 s`` or ``12.4 s``."""
    return f"{value:.2f} s" if value < 10 else f"{value:.1f} s"
