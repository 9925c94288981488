"""Type checks for well-known field names, at any depth in an object.

These checks run before defaulting and validation, so that both can rely on the object's structure.
"""

from __future__ import annotations

from typing import Any

from tiphys.local.api.registry import Kind
from tiphys.local.apiserver.errors import Cause

_OBJECT_LISTS = frozenset(
    (
        *("containers", "initContainers", "ephemeralContainers", "env", "envFrom", "ports", "volumes"),
        *("volumeMounts", "volumeDevices", "tolerations", "conditions", "readinessGates", "matchExpressions"),
        *("volumeClaimTemplates", "imagePullSecrets", "hostAliases", "containerStatuses", "subsets"),
        *("initContainerStatuses", "topologySpreadConstraints", "ownerReferences", "managedFields"),
    )
)
_MAPS = frozenset(
    (
        *("spec", "status", "metadata", "template", "selector", "matchLabels", "labels", "annotations"),
        *("resources", "requests", "limits", "securityContext", "affinity", "nodeSelector", "involvedObject"),
        *("source", "disruptedPods", "updateStrategy", "strategy", "valueFrom", "state", "lastState"),
        *("livenessProbe", "readinessProbe", "startupProbe", "httpGet", "lifecycle"),
    )
)
_STRINGS = frozenset(("name", "namespace", "generateName", "uid", "resourceVersion", "clusterIP", "nodeName"))
_INTEGERS = frozenset(
    (
        *("replicas", "disruptionsAllowed", "currentHealthy", "desiredHealthy", "expectedPods"),
        *("observedGeneration", "restartCount", "terminationGracePeriodSeconds", "readyReplicas"),
    )
)
_OPAQUE = frozenset(("rules", "data", "stringData", "binaryData", "fieldsV1", "schema"))
"""Fields whose contents are not type-checked.

These fields contain arbitrary keys, or use a well-known name with a different type. For example, `resources` is a list
of strings in RBAC rules.
"""


def type_errors(kind: Kind, obj: dict[str, Any]) -> list[Cause]:
    """Return an error for each field that has the wrong type. For custom resources, check only the metadata."""
    if kind.custom:
        causes = [] if isinstance(obj.get("spec", {}), dict) else [_type_error("spec", obj["spec"], "an object")]
        return causes + _check_types(obj["metadata"], "metadata")
    return _check_types(obj, "")


def _check_types(value: Any, path: str) -> list[Cause]:
    causes: list[Cause] = []
    for name, inner in value.items():
        field_path = f"{path}.{name}" if path else name
        if inner is None or name in _OPAQUE or (name == "status" and path):
            # Only the top-level `status` must be an object. A nested `status`, as in a condition, is a string.
            continue
        if path.endswith(("labels", "annotations", "matchLabels", "requests", "limits", "nodeSelector")):
            continue
        if name in _OBJECT_LISTS:
            if isinstance(inner, list) and all(isinstance(item, dict) for item in inner):
                for index, item in enumerate(inner):
                    causes += _check_types(item, f"{field_path}[{index}]")
            else:
                causes.append(_type_error(field_path, inner, "a list of objects"))
        elif name in _MAPS and not isinstance(inner, dict):
            causes.append(_type_error(field_path, inner, "an object"))
        elif name in _STRINGS and not isinstance(inner, str):
            causes.append(_type_error(field_path, inner, "a string"))
        elif name in _INTEGERS and type(inner) is not int:
            causes.append(_type_error(field_path, inner, "an integer"))
        elif isinstance(inner, dict):
            causes += _check_types(inner, field_path)
    return causes


def _type_error(path: str, value: Any, expected: str) -> Cause:
    actual = {dict: "object", list: "list", str: "string", bool: "boolean"}.get(type(value), "number")
    return Cause(path, "FieldValueTypeInvalid", f'Invalid value: "{actual}": must be {expected}')
