"""The bodies of Kubernetes API requests and responses, shared by the steps, the CLI and the local platform."""

import base64
import json
from collections.abc import Mapping
from typing import Any


def delete_options(grace_seconds: int | None, propagation: str | None, **preconditions: str | None) -> dict[str, Any]:
    """Return a DeleteOptions object. The `preconditions` are ``uid`` and ``resourceVersion``."""
    options: dict[str, Any] = {"apiVersion": "v1", "kind": "DeleteOptions"}
    if grace_seconds is not None:
        options["gracePeriodSeconds"] = grace_seconds
    return options | without_empty(propagationPolicy=propagation, preconditions=without_empty(**preconditions))


def eviction(namespace: str, pod: str, uid: str | None = None) -> dict[str, Any]:
    """Return an Eviction. If `uid` is set, it does not apply to another pod with the same name."""
    body = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod, "namespace": namespace}}
    if uid:
        body["deleteOptions"] = {"preconditions": {"uid": uid}}
    return body


def access_review(**attributes: str) -> dict[str, Any]:
    """Return a SelfSubjectAccessReview for resource attributes such as ``verb`` and ``resource``."""
    spec = {"resourceAttributes": without_empty(**attributes)}
    return {"apiVersion": "authorization.k8s.io/v1", "kind": "SelfSubjectAccessReview", "metadata": {}, "spec": spec}


def without_empty(**fields: Any) -> dict[str, Any]:
    return {key: value for key, value in fields.items() if value}


def parse_status(body: bytes | str | None) -> dict[str, Any]:
    """Return the Status object of an error response. The start of any other body becomes the `message`."""
    text = body.decode(errors="replace") if isinstance(body, bytes) else body or ""
    try:
        status = json.loads(text)
    except ValueError:
        status = None
    return status if isinstance(status, dict) else {"message": text.strip()[:300]}


def decode_secret(obj: Mapping[str, Any]) -> dict[str, str]:
    """Return the decoded values of a Secret. Never log them."""
    return {key: base64.b64decode(value).decode() for key, value in (obj.get("data") or {}).items()}
