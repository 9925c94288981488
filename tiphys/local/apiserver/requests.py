"""Parsing of request paths, bodies and query parameters."""

import json
import re
from dataclasses import dataclass
from http import HTTPStatus
from typing import Any

import yaml
from aiohttp import web

from tiphys.local.api.errors import ApiError
from tiphys.local.api.registry import Kind, by_path
from tiphys.local.apiserver import protobuf
from tiphys.local.apiserver.errors import bad_request, no_such_path
from tiphys.local.apiserver.lifecycle import DeleteOptions
from tiphys.local.apiserver.store import dump

LARGEST_BODY = 3 * 1024 * 1024
"""Maximum size of a request body in bytes, the same as in Kubernetes."""


class _Loader(yaml.SafeLoader):
    """YAML loader that keeps date-like values as strings, as Kubernetes does."""


_Loader.yaml_implicit_resolvers = {
    first: [rule for rule in rules if rule[0] != "tag:yaml.org,2002:timestamp"]
    for first, rules in yaml.SafeLoader.yaml_implicit_resolvers.items()
}


@dataclass(frozen=True)
class RequestTarget:
    """The object or collection that a request path refers to.

    Attributes:
        namespace: None for cluster-scoped resources and for lists across all namespaces.
        name: None for a collection.
        subresource: One of status, scale, log, exec, portforward, eviction, binding or finalize, or None.
    """

    kind: Kind
    namespace: str | None
    name: str | None
    subresource: str | None


def target_of(path: str) -> RequestTarget:
    """Parse a resource path under /api or /apis. Raise a 404 ApiError if no resource is served there."""
    parts = path.strip("/").split("/")
    if parts[0] == "api":
        group, version, resource_path = "", parts[1] if len(parts) > 1 else "", parts[2:]
    elif parts[0] == "apis" and len(parts) > 2:
        group, version, resource_path = parts[1], parts[2], parts[3:]
    else:
        raise no_such_path()
    namespace = None
    if len(resource_path) >= 3 and resource_path[0] == "namespaces" and by_path(group, version, resource_path[2]):
        namespace, resource_path = resource_path[1], resource_path[2:]
    kind = by_path(group, version, resource_path[0]) if resource_path else None
    if kind is None or len(resource_path) > 3 or (namespace is not None and not kind.namespaced):
        raise no_such_path()
    name = resource_path[1] if len(resource_path) > 1 else None
    if name is not None and kind.namespaced and namespace is None:
        raise no_such_path()
    return RequestTarget(kind, namespace, name, resource_path[2] if len(resource_path) > 2 else None)


async def read_body(request: web.Request) -> Any:
    """Read and decode a request body in JSON, YAML or the supported subset of protobuf.

    Raises:
        ApiError: 400 if the body is empty or malformed, or 413 if it is too large.
    """
    try:
        data = await request.read()
    except web.HTTPRequestEntityTooLarge as error:
        raise ApiError(
            HTTPStatus.REQUEST_ENTITY_TOO_LARGE,
            "RequestEntityTooLarge",
            f"Request entity too large: limit is {LARGEST_BODY}",
        ) from error
    if not data:
        raise bad_request("the request has no body; expected a JSON object")
    if request.content_type == protobuf.MEDIA:
        return protobuf.decode(data)
    return parse(data, "yaml" in request.content_type)


def parse(data: bytes, is_yaml: bool) -> Any:
    """Parse JSON, falling back to YAML if `is_yaml` is set.

    Raises:
        ApiError: 400, with the position of the syntax error.
    """
    try:
        document = json.loads(data, parse_constant=_reject_constant)
        if b"\\ud" in data or b"\\uD" in data:
            dump({"": document})  # Reject unpaired surrogates, which cannot be stored as UTF-8.
        return document
    except ValueError as error:
        if not is_yaml:
            raise bad_request(f"the body is not valid JSON: {error}") from error
    except RecursionError as error:
        raise bad_request("the body is nested too deeply") from error
    try:
        return yaml.load(data, Loader=_Loader)
    except (yaml.YAMLError, ValueError, RecursionError) as error:
        raise bad_request(f"the body is not valid YAML: {error}") from error


def _reject_constant(text: str) -> None:
    raise ValueError(f"{text} is not a JSON number")


def as_object(body: Any) -> dict[str, Any]:
    """Return `body` if it is an object, or raise a 400 ApiError."""
    if not isinstance(body, dict):
        raise bad_request(f"the body must be an object, not {type(body).__name__}")
    return body


def is_true(request: web.Request, name: str) -> bool:
    """Return whether a query parameter is "true" or "1"."""
    return request.query.get(name, "").lower() in ("1", "true")


def is_dry_run(request: web.Request, body: Any = None) -> bool:
    """Return whether the query string or the options in the body specify `dryRun=All`.

    Raises:
        ApiError: 400 if dryRun has any other value.
    """
    values = request.query.getall("dryRun", [])
    if isinstance(body, dict) and isinstance(body.get("dryRun"), list):
        values = [*values, *body["dryRun"]]
    if any(value not in ("All", "") for value in values):
        raise bad_request(f"invalid dryRun {values}: the only supported value is All")
    return "All" in values


def whole_number(request: web.Request, name: str) -> int | None:
    """Return a query parameter as a non-negative integer, or None if unset. Raise a 400 ApiError if it is invalid."""
    text = request.query.get(name, "")
    if not text:
        return None
    if not re.fullmatch(r"\d{1,18}", text):
        raise bad_request(f"invalid {name} {text!r}: expected a non-negative integer")
    return int(text)


async def delete_options(request: web.Request) -> tuple[DeleteOptions, bool]:
    """Return the options of a DELETE request and whether it is a dry run. Invalid options raise a 400 ApiError."""
    body: dict[str, Any] = as_object(await read_body(request)) if request.can_read_body else {}
    propagation = body.get("propagationPolicy") or request.query.get("propagationPolicy") or ""
    if propagation not in ("", "Background", "Foreground", "Orphan"):
        raise bad_request(f"invalid propagationPolicy {propagation!r}: expected Background, Foreground or Orphan")
    grace = body.get("gracePeriodSeconds")
    if grace is None:
        grace = whole_number(request, "gracePeriodSeconds")
    if grace is not None and (not isinstance(grace, int) or grace < 0):
        raise bad_request(f"invalid gracePeriodSeconds {grace!r}: expected a non-negative integer")
    if body.get("orphanDependents") and not propagation:
        propagation = "Orphan"
    conditions = body.get("preconditions") or {}
    options = DeleteOptions(grace, propagation, conditions.get("uid") or "", conditions.get("resourceVersion") or "")
    return options, is_dry_run(request, body)
