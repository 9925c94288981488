"""Rejects a listing whose response was cut off. botocore parses an empty body as a listing without entries."""

from __future__ import annotations

from http import HTTPStatus
from typing import Any

_LISTINGS = ("ListObjectsV2", "ListObjectVersions", "ListMultipartUploads", "ListParts")
_FIELDS = frozenset({"IsTruncated", "Name", "Bucket"})
"""A real page has at least one of these fields, even if it has no entries."""


def check_listings(client: Any) -> None:
    """Make a client's listings fail with a temporary error if a page is missing. This includes its paginators."""
    for operation in _LISTINGS:
        client.meta.events.register(f"after-call.s3.{operation}", _require_page)


def _require_page(http_response: Any, parsed: dict[str, Any], **_: Any) -> None:
    from botocore.exceptions import ResponseStreamingError

    is_success = http_response.status_code < HTTPStatus.MULTIPLE_CHOICES
    if is_success and _FIELDS.isdisjoint(parsed):
        raise ResponseStreamingError(error="the response contains no listing, so a server or proxy has cut it off")
