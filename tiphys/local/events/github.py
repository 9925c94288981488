"""Signature verification for GitHub webhook deliveries, and their conversion to Argo Events' format.

This follows pkg/eventsources/sources/github/start.go in argo-events and GitHub's documentation. GitHub also sends a
legacy SHA-1 signature, which is not accepted.
"""

import hashlib
import hmac
from http import HTTPStatus
from typing import Any
from urllib.parse import parse_qs

from tiphys.local.events import bodies

SIGNATURE = "X-Hub-Signature-256"
_COPIED_HEADERS = ("X-GitHub-Event", "X-GitHub-Delivery")
"""Headers that Argo Events copies into the event body."""


def is_signed(body: bytes, signature: str, secret: bytes) -> bool:
    """Return whether `signature` is the valid HMAC-SHA256 signature of `body`."""
    expected = "sha256=" + hmac.new(secret, body, hashlib.sha256).hexdigest()
    return hmac.compare_digest(signature.encode(errors="surrogateescape"), expected.encode())


def event(body: bytes, content_type: str, headers: dict[str, list[str]]) -> dict[str, Any]:
    """Convert a webhook delivery into an event.

    Args:
        body: Raw request body, either JSON or a form with JSON in its `payload` field.
        content_type: Media type, without parameters.
        headers: Header values by canonical name.

    Raises:
        InvalidBody: The content type is not supported, or the payload is not a JSON object.
    """
    if content_type == "application/x-www-form-urlencoded":
        body = parse_qs(body.decode(errors="replace")).get("payload", [""])[0].encode()
    elif content_type != "application/json":
        raise bodies.InvalidBody(
            HTTPStatus.UNSUPPORTED_MEDIA_TYPE,
            f"content type {content_type[:60]!r} is not supported for GitHub webhooks; use application/json",
        )
    payload = bodies.parse(body)
    for name in _COPIED_HEADERS:
        payload[name] = headers.get(name.replace("GitHub", "Github"), [""])[0]
    return {"headers": headers, "body": payload}
