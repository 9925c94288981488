"""Rejects a listing whose response was cut off, which botocore takes for an empty one, and parses long listings."""

from contextlib import suppress
from datetime import datetime
from http import HTTPStatus
from typing import Any
from xml.etree import ElementTree

lazy from botocore.exceptions import ResponseStreamingError

_LISTINGS = ("ListObjectsV2", "ListObjectVersions", "ListMultipartUploads", "ListParts")
_FIELDS = frozenset({"IsTruncated", "Name", "Bucket"})
"""A real page has at least one of these fields, even if it has no entries."""


def check_listings(client: Any) -> None:
    """Make a client's listings fail with a temporary error if a page is missing. This includes its paginators."""
    for operation in _LISTINGS:
        client.meta.events.register(f"after-call.s3.{operation}", _require_page)
    client.meta.events.register("before-parse.s3.ListObjectsV2", _take_entries)


def _require_page(http_response: Any, parsed: dict[str, Any], **_: Any) -> None:

    is_success = http_response.status_code < HTTPStatus.MULTIPLE_CHOICES
    if is_success and _FIELDS.isdisjoint(parsed):
        raise ResponseStreamingError(error="the response contains no listing, so a server or proxy has cut it off")


def _take_entries(response_dict: dict[str, Any], customized_response_dict: dict[str, Any], **_: Any) -> None:
    """Parse a page's objects in botocore's place, whose general parser is several times slower."""
    with suppress(ElementTree.ParseError, KeyError, ValueError):  # botocore handles any unusual response.
        page = ElementTree.fromstring(response_dict["body"])
        xmlns = page.tag.removesuffix("ListBucketResult")
        if entries := [_entry(each, xmlns) for each in page if each.tag == f"{xmlns}Contents"]:
            page[:] = [each for each in page if each.tag != f"{xmlns}Contents"]
            response_dict["body"] = ElementTree.tostring(page)
            customized_response_dict["Contents"] = entries


def _entry(element: ElementTree.Element, xmlns: str) -> dict[str, Any]:
    fields: dict[str, Any] = {each.tag.removeprefix(xmlns): each.text or "" for each in element if len(each) == 0}
    if not fields["LastModified"].endswith("Z"):
        raise ValueError("the time is not in UTC")
    return fields | {"Size": int(fields["Size"]), "LastModified": datetime.fromisoformat(fields["LastModified"])}
