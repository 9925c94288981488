"""Pure functions that inspect and build Kubernetes objects."""

import base64
import hashlib
import json
import secrets
from collections.abc import Mapping
from typing import Any

from steps.clients.kube.api import Object
from tiphys.local.api.timestamps import now

SUFFIX_ALPHABET = "bcdfghjklmnpqrstvwxz2456789"
"""Characters for the suffix of a generated name. As in Kubernetes, vowels are excluded to avoid forming words."""


def labels(obj: Object) -> dict[str, str]:
    return dict(obj["metadata"].get("labels") or {})


def is_finished(pod: Object) -> bool:
    """Return whether the pod has succeeded or failed, and therefore no longer occupies its node."""
    return (pod.get("status") or {}).get("phase") in ("Succeeded", "Failed")


def is_deleted(obj: Object) -> bool:
    """Return whether the object has a deletion timestamp."""
    return bool(obj["metadata"].get("deletionTimestamp"))


def is_ready(pod: Object) -> bool:
    return condition(pod, "Ready").get("status") == "True"


def is_active(pod: Object) -> bool:
    """Return whether the pod is active, which means that it is neither finished nor terminating."""
    return not is_finished(pod) and not is_deleted(pod)


def condition(obj: Mapping[str, Any], kind: str) -> Object:
    """Return an object's status condition of the given type, or an empty dict if it has none."""
    for item in (obj.get("status") or {}).get("conditions") or []:
        if item.get("type") == kind:
            found: Object = item
            return found
    return {}


def controller_of(obj: Object) -> Object | None:
    """Return the owner reference of an object's controller, if it has one."""
    for owner in obj["metadata"].get("ownerReferences") or []:
        if owner.get("controller"):
            found: Object = owner
            return found
    return None


def owned_by(obj: Object, owner: Object) -> bool:
    reference = controller_of(obj)
    return reference is not None and reference["uid"] == owner["metadata"]["uid"]


def owner_reference(owner: Object) -> dict[str, Any]:
    """Return an owner reference that marks `owner` as the controller."""
    return {
        "apiVersion": owner["apiVersion"],
        "kind": owner["kind"],
        "name": owner["metadata"]["name"],
        "uid": owner["metadata"]["uid"],
        "controller": True,
        "blockOwnerDeletion": True,
    }


def template_hash(template: Object) -> str:
    """Return a short hash of a pod template's content."""
    text = json.dumps(template, sort_keys=True, separators=(",", ":"))
    return hashlib.sha256(text.encode()).hexdigest()[:10]


def pod_from_template(template: Object, owner: Object, more_labels: Mapping[str, str]) -> dict[str, Any]:
    """Return an unnamed pod built from `template` and controlled by `owner`."""
    meta = template.get("metadata") or {}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "namespace": owner["metadata"]["namespace"],
            "labels": {**(meta.get("labels") or {}), **more_labels},
            "annotations": dict(meta.get("annotations") or {}),
            "ownerReferences": [owner_reference(owner)],
        },
        "spec": json.loads(json.dumps(template["spec"])),
    }


def with_condition(
    conditions: list[dict[str, Any]], kind: str, is_true: bool, reason: str, message: str = ""
) -> list[dict[str, Any]]:
    """Return `conditions` with one condition added or updated.

    The condition's transition time changes only if its status changes.
    """
    old = next((item for item in conditions if item["type"] == kind), {})
    status = "True" if is_true else "False"
    since = old.get("lastTransitionTime") if old.get("status") == status else None
    new = {
        "type": kind,
        "status": status,
        "reason": reason,
        "message": message,
        "lastTransitionTime": since or now(),
    }
    return [item for item in conditions if item["type"] != kind] + [new]


def random_suffix() -> str:
    return "".join(secrets.choice(SUFFIX_ALPHABET) for _ in range(5))


def version_of(obj: Mapping[str, Any]) -> int:
    """Return an object's `resourceVersion` as an integer. On the local API server, resource versions are counters."""
    return int(obj["metadata"].get("resourceVersion") or 0)


def opaque_secret(metadata: Object, values: Mapping[str, str]) -> Object:
    data = {key: base64.b64encode(value.encode()).decode() for key, value in values.items()}
    return {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "type": "Opaque", "data": data}
