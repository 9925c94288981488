"""Exceptions for Kubernetes API errors, selected by HTTP status and reason."""

from typing import Any


class ApiError(Exception):
    """The API server rejected a request or could not be reached.

    Attributes:
        status: HTTP status code.
        reason: Machine-readable reason from the Status object, such as NotFound.
        details: The `details` field of the Status object, or an empty dict.
    """

    def __init__(self, status: int, reason: str, message: str, details: dict[str, Any] | None = None):
        super().__init__(f"{status} {reason}: {message}")
        self.status = status
        self.reason = reason
        self.message = message
        self.details = details or {}


class NotFound(ApiError):
    """The object or its namespace does not exist (404)."""


class Conflict(ApiError):
    """The object has changed since it was read, or a precondition failed (409)."""


class AlreadyExists(Conflict):
    """An object with the same name already exists (409)."""


class TooManyRequests(ApiError):
    """A PodDisruptionBudget currently blocks the eviction (429)."""


class Invalid(ApiError):
    """The object failed validation (422)."""


class Gone(ApiError):
    """The resource version is too old to resume from (410)."""


class Unreachable(ApiError):
    """The server could not be reached, or the connection was lost before it responded."""


_CLASSES: dict[int, type[ApiError]] = {
    404: NotFound,
    409: Conflict,
    410: Gone,
    422: Invalid,
    429: TooManyRequests,
}


def from_status(status: dict[str, Any]) -> ApiError:
    code, reason = int(status.get("code") or 500), str(status.get("reason") or "")
    kind = AlreadyExists if reason == "AlreadyExists" else _CLASSES.get(code, ApiError)
    return kind(code, reason, str(status.get("message") or ""), status.get("details"))
