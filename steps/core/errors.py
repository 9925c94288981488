"""Step errors and their exit codes.

The templates depend on these codes in ``retryStrategy.expression``. Only :class:`Temporary` is retried.
"""

from collections.abc import Iterable
from typing import Any, ClassVar, Self

lazy from steps.core.advice import Advice


class StepError(Exception):
    """Base class for expected step failures.

    Args:
        message: Describes what happened, what was expected, and what to do next.
        outputs: Partial outputs to write even though the step fails.
        advice: What to do next, best first.

    Attributes:
        opening: Precedes the message. It names the object concerned, or says what a refused run has changed so far.
        sequels: Sentences that follow the message, such as the result of a rollback.
    """

    exit_code: int = 1
    opening = ""
    sequels: tuple[str, ...] = ()

    def __init__(self, message: str, outputs: Any = None, advice: Iterable[Advice] = ()) -> None:
        super().__init__(message)
        self.outputs = outputs
        self.advice = list(advice)

    def __str__(self) -> str:
        return f"{self.opening}{self.without_opening}"

    @property
    def without_opening(self) -> str:
        return " ".join(filter(None, [self.plain_message, *self.sequels]))

    @property
    def plain_message(self) -> str:
        """The message without its opening and its sequels."""
        return super().__str__()

    def add_sequels(self, *sentences: str) -> Self:
        self.sequels += sentences
        return self


class BadParameters(StepError):
    """A parameter has an invalid value."""

    exit_code = 2


class TimedOut(StepError):
    """A wait exceeded its timeout. The step is not retried."""


class Refused(StepError):
    """A safety check refused the operation, such as the check for quorum, opt-in, other drills or the kill switch."""

    exit_code = 10
    UNCHANGED: ClassVar[str] = "Refused, nothing was changed: "
    """The opening of the errors that `because` builds."""

    @classmethod
    def because(cls, reasons: Iterable[str], outputs: Any = None, advice: Iterable[Advice] = ()) -> Self:
        """Return the error for a run that is refused before it has changed anything.

        A dry run raises the same error, with its plan in `outputs`, so that scripts can rely on the exit code.
        """
        error = cls(f"{'; '.join(reasons)}.", outputs, advice)
        error.opening = cls.UNCHANGED
        return error


class VerdictFail(StepError):
    """The verdict is FAIL, because the drill exceeded a budget or lost a write."""

    exit_code = 20


class VerdictInvalid(StepError):
    """The verdict is INVALID, because the fault did not take effect or the measurement has gaps."""

    exit_code = 21


class VerdictAborted(StepError):
    """The verdict is ABORTED, because an abort limit was exceeded or the kill switch was set."""

    exit_code = 22


class FoundWarning(StepError):
    """A check found warnings but no critical problems, and is configured to fail on warnings."""

    exit_code = 30


class FoundCritical(StepError):
    """A check found a critical problem."""

    exit_code = 31


class Incomplete(StepError):
    """The run has ended without all of its result. The message says what is missing."""

    exit_code = 40


class Temporary(StepError):
    """A dependency is temporarily unavailable, so a retry may succeed."""

    exit_code = 75
