"""Constructors for `ApiError` and Status objects, with the same messages as Kubernetes."""

from collections.abc import Sequence
from dataclasses import dataclass
from http import HTTPStatus
from typing import Any

from tiphys.local.api.errors import AlreadyExists, ApiError, Conflict, Gone, Invalid, NotFound, TooManyRequests
from tiphys.local.api.registry import Kind


@dataclass(frozen=True)
class Cause:
    """A validation error, with the field path (such as ``spec.instances``), the error type and a message."""

    field: str
    reason: str
    message: str


def required(field: str, detail: str = "") -> Cause:
    return Cause(field, "FieldValueRequired", f"Required value{': ' + detail if detail else ''}")


def bad(field: str, value: object, reason: str) -> Cause:
    text = f'"{value}"' if isinstance(value, str) else str(value)
    return Cause(field, "FieldValueInvalid", f"Invalid value: {text}: {reason}")


def forbidden_field(field: str, reason: str) -> Cause:
    return Cause(field, "FieldValueForbidden", f"Forbidden: {reason}")


def _details(kind: Kind, name: str = "", causes: Sequence[Cause] = ()) -> dict[str, Any]:
    details: dict[str, Any] = {"kind": kind.plural}
    if name:
        details["name"] = name
    if kind.group:
        details["group"] = kind.group
    if causes:
        details["causes"] = [
            {"reason": cause.reason, "message": cause.message, "field": cause.field} for cause in causes
        ]
    return details


def not_found(kind: Kind, name: str) -> ApiError:
    """Return a 404 error for an object that does not exist."""
    return NotFound(HTTPStatus.NOT_FOUND, "NotFound", f'{kind.qualified} "{name}" not found', _details(kind, name))


def no_such_path() -> ApiError:
    """Return a 404 error for a path or resource that is not served."""
    return NotFound(HTTPStatus.NOT_FOUND, "NotFound", "the server could not find the requested resource")


def already_exists(kind: Kind, name: str) -> ApiError:
    """Return a 409 error for a name that is already in use."""
    return AlreadyExists(
        HTTPStatus.CONFLICT, "AlreadyExists", f'{kind.qualified} "{name}" already exists', _details(kind, name)
    )


def conflict(kind: Kind, name: str, reason: str = "") -> ApiError:
    """Return a 409 error for an outdated resource version or a failed precondition."""
    reason = reason or "the object has been modified; please apply your changes to the latest version and try again"
    return Conflict(
        HTTPStatus.CONFLICT,
        "Conflict",
        f'Operation cannot be fulfilled on {kind.qualified} "{name}": {reason}',
        _details(kind, name),
    )


def invalid(kind: Kind, name: str, causes: Sequence[Cause]) -> ApiError:
    """Return a 422 error that lists an object's validation errors."""
    messages = [f"{cause.field}: {cause.message}" for cause in causes]
    subject = f'{kind.kind}.{kind.group} "{name}"' if kind.group else f'{kind.kind} "{name}"'
    message = f"{subject} is invalid: {messages[0] if len(messages) == 1 else '[' + ', '.join(messages) + ']'}"
    details = _details(kind, name, causes)
    details["kind"] = kind.kind
    return Invalid(HTTPStatus.UNPROCESSABLE_ENTITY, "Invalid", message, details)


def bad_request(message: str) -> ApiError:
    """Return a 400 error for a malformed request."""
    return ApiError(HTTPStatus.BAD_REQUEST, "BadRequest", message)


def forbidden(kind: Kind, name: str, reason: str) -> ApiError:
    """Return a 403 error for a valid request that is not allowed."""
    return ApiError(
        HTTPStatus.FORBIDDEN, "Forbidden", f'{kind.qualified} "{name}" is forbidden: {reason}', _details(kind, name)
    )


def not_allowed() -> ApiError:
    """Return a 405 error for a method that the resource does not support."""
    return ApiError(
        HTTPStatus.METHOD_NOT_ALLOWED,
        "MethodNotAllowed",
        "the server does not allow this method on the requested resource",
    )


def unsupported_media(media_type: str, accepted: Sequence[str]) -> ApiError:
    """Return a 415 error for an unsupported content type."""
    message = (
        f"the body of the request was in an unknown format ({media_type or 'none given'}) - "
        "accepted media types include: "
    )
    return ApiError(HTTPStatus.UNSUPPORTED_MEDIA_TYPE, "UnsupportedMediaType", message + ", ".join(accepted))


def expired(requested: int, oldest: int) -> ApiError:
    """Return a 410 error for a resource version that is too old to resume a watch from."""
    return Gone(HTTPStatus.GONE, "Expired", f"too old resource version: {requested} ({oldest})")


def too_many_requests(message: str, causes: Sequence[Cause] = (), retry_seconds: int = 0) -> ApiError:
    """Return a 429 error for an eviction that a PodDisruptionBudget currently blocks."""
    details: dict[str, Any] = {"causes": [{"reason": cause.reason, "message": cause.message} for cause in causes]}
    if retry_seconds:
        details["retryAfterSeconds"] = retry_seconds
    return TooManyRequests(HTTPStatus.TOO_MANY_REQUESTS, "TooManyRequests", message, details)


def status_of(error: ApiError) -> dict[str, Any]:
    """Return the Status object for an error response."""
    status: dict[str, Any] = {
        "kind": "Status",
        "apiVersion": "v1",
        "metadata": {},
        "status": "Failure",
        "message": error.message,
        "reason": error.reason,
        "code": error.status,
    }
    if error.details:
        status["details"] = error.details
    return status


def success(kind: Kind, obj: dict[str, Any]) -> dict[str, Any]:
    """Return the Status object for a completed deletion."""
    meta = obj["metadata"]
    return {
        "kind": "Status",
        "apiVersion": "v1",
        "metadata": {},
        "status": "Success",
        "details": _details(kind, meta["name"]) | {"uid": meta["uid"]},
    }
