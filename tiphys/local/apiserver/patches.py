"""The supported patch types: JSON merge patch (RFC 7396), JSON patch (RFC 6902) and strategic merge patch."""

from __future__ import annotations

from typing import Any

import jsonpatch
import jsonpointer

from tiphys.local.api.registry import Kind
from tiphys.local.apiserver.errors import bad as bad_field
from tiphys.local.apiserver.errors import bad_request, invalid, unsupported_media
from tiphys.local.apiserver.strategic import strategic_merge
from tiphys.merge_patch import merge

MERGE = "application/merge-patch+json"
JSON = "application/json-patch+json"
STRATEGIC = "application/strategic-merge-patch+json"
APPLY = "application/apply-patch+yaml"


def patched(kind: Kind, obj: dict[str, Any], media: str, patch: Any) -> dict[str, Any]:
    """Return a patched copy of an object.

    Raises:
        ApiError: 400 if the patch is malformed, 422 if it cannot be applied, or 415 if the kind does not support the
            patch type.
    """
    if media == JSON:
        return _json_patch(kind, obj, patch)
    if not isinstance(patch, dict):
        raise bad_request(f"a {media} body must be an object, not {type(patch).__name__}")
    if media == MERGE:
        merged: dict[str, Any] = merge(obj, patch)
        return merged
    if media == STRATEGIC and not kind.custom:
        return strategic_merge(obj, patch)
    raise unsupported_media(media, [JSON, MERGE, APPLY] if kind.custom else [JSON, MERGE, STRATEGIC, APPLY])


def _json_patch(kind: Kind, obj: dict[str, Any], patch: Any) -> dict[str, Any]:
    if not isinstance(patch, list):
        raise bad_request(f"a {JSON} body must be a list of operations, not {type(patch).__name__}")
    name = obj["metadata"]["name"]
    try:
        changed = jsonpatch.JsonPatch(patch).apply(obj)
    except (jsonpatch.JsonPatchConflict, jsonpatch.JsonPatchTestFailed, jsonpointer.JsonPointerException) as error:
        # As in Kubernetes, a well-formed patch that cannot be applied results in 422.
        raise invalid(kind, name, [bad_field("patch", "", f"the JSON patch cannot be applied: {error}")]) from error
    except (jsonpatch.JsonPatchException, TypeError, KeyError, ValueError) as error:
        raise bad_request(f"invalid JSON patch: {error}") from error
    if not isinstance(changed, dict) or not isinstance(changed.get("metadata"), dict):
        raise bad_request("the result of the JSON patch must be an object with metadata")
    return changed
