"""The errors that the CLI adds to those of the steps. `tiphys.cli` prints any `StepError` without a traceback."""

from steps.clients.kube.errors import ApiError, Unreachable
from steps.core.errors import StepError


class ToolError(StepError):
    """A failure that the CLI has found itself. The message says what went wrong and what to do next."""


class Busy(Unreachable):
    """The API server returned 429 or a 5xx status."""


class Denied(ApiError):
    """The admission policy of Tiphys has denied the request."""
