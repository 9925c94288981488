"""Conversion of Kubernetes API error responses to step errors."""

from collections.abc import Mapping, Sequence

from steps.clients.kube.bodies import parse_status
from steps.core.errors import BadParameters, StepError, Temporary


class ApiError(StepError):
    """A request to the API server has failed."""


class NotFound(ApiError, BadParameters):
    """The object does not exist."""


class Invalid(ApiError, BadParameters):
    """The API server rejected the object because a field is missing or invalid."""

    reason = ""
    """The API server's own message."""


class Forbidden(ApiError):
    """The client is not authorized for the request. Retrying does not help."""

    reason = ""
    """The API server's own message. Admission checks, such as quotas, also respond with 403."""


class Conflict(ApiError, Temporary):
    """Another client changed or created the object concurrently. Read it again before retrying."""

    status = 409
    """The official client's ``retry_on_conflict`` checks this attribute to recognize a conflict."""
    causes: Sequence[Mapping[str, str]] = ()
    """The conflicts of a server-side apply, each with ``field`` and ``message``."""


class TooManyRequests(ApiError, Temporary):
    """The request was throttled, or a PodDisruptionBudget blocked an eviction."""


class Unreachable(ApiError, Temporary):
    """The API server is unreachable or returned a server error."""


class _Throttled(TooManyRequests, Unreachable):
    """The API server stayed too busy for a request. A caller that outlasts an outage also outlasts this."""


def status_message(body: bytes | str | None) -> str:
    """Return the message of a Kubernetes Status object, or the start of any other response body."""
    status = parse_status(body)
    # Include `details.causes`, the only field that names the PodDisruptionBudget that blocked an eviction.
    causes = [str(cause.get("message") or "") for cause in (status.get("details") or {}).get("causes") or []]
    parts = [str(status.get("message", "")), *(cause for cause in causes if cause)]
    messages = parts[:1] + [part for part in parts[1:] if part not in parts[0]]
    return " ".join(messages)[:600]


def error_for_status(status: int, body: bytes | str | None, action: str, *, is_throttled: bool = False) -> ApiError:
    """Return the step error for an unsuccessful HTTP response.

    Args:
        body: Response body, usually a Status object.
        action: Description of the request, such as "get pod demo-0 in namespace tiphys".
        is_throttled: Whether a 429 means that the API server is busy.
    """
    message = status_message(body) or "no reason given"
    match status:
        case 401:
            return Forbidden(
                f"Cannot {action}: Kubernetes did not accept the credentials (401): {message}. Check KUBECONFIG or "
                "the pod's service account."
            )
        case 403:
            forbidden = Forbidden(f"Not allowed (403) to {action}: {message}.")
            forbidden.add_sequels(
                "The run's service account lacks this permission.",
                "Apply the Tiphys RBAC manifests again, or ask an administrator to grant it.",
            )
            forbidden.reason = message
            return forbidden
        case 404:
            return NotFound(f"Not found: cannot {action}: {message}")
        case 409:
            return Conflict(f"Conflict: cannot {action}: {message}")
        case 429:
            kind = _Throttled if is_throttled else TooManyRequests
            return kind(f"Too many requests (429): cannot {action}: {message}")
        case 400 | 422:
            invalid = Invalid(f"Invalid request ({status}): cannot {action}: {message}")
            invalid.reason = message
            return invalid
        case _:
            return Unreachable(f"Cannot {action}: the API server returned status {status}: {message}")
