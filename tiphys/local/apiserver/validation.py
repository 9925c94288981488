"""Object validation: types of well-known fields, missing and malformed fields, and changes to immutable fields.

This is a subset of Kubernetes' validation. It covers the rules that a faulty Tiphys manifest or controller could break.
The type checks run before defaulting and validation, so that both can rely on the object's structure.
"""

import base64
import binascii
from collections.abc import Callable
from typing import Any

from tiphys.local.api.registry import Kind
from tiphys.local.apiserver import innodbcluster
from tiphys.local.apiserver.errors import Cause, bad, forbidden_field, required
from tiphys.local.apiserver.metadata import is_label
from tiphys.local.apiserver.selectors import selector_matches

_OBJECT_LIMIT = 1024 * 1024
"""Maximum size of the data in a Secret or ConfigMap in bytes, the same as in Kubernetes."""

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


def validation_errors(kind: Kind, obj: dict[str, Any]) -> list[Cause]:
    """Return the validation errors of an object, excluding its metadata."""
    check = _BY_PLURAL.get(kind.plural)
    causes: list[Cause] = []
    for field in ("spec", "status"):
        if field in obj and not isinstance(obj[field], dict):
            causes.append(bad(field, type(obj[field]).__name__, f"{field} must be an object"))
    return causes or (check(obj) if check else [])


def update_errors(kind: Kind, old: dict[str, Any], new: dict[str, Any]) -> list[Cause]:
    """Return an error for each change from `old` to `new` that is not allowed."""
    if kind.plural in ("secrets", "configmaps"):
        return _immutable_data_changes(old, new)
    old_spec, spec = old.get("spec") or {}, new.get("spec") or {}
    if kind.plural == "pods":
        return _pod_changes(old_spec, spec)
    if kind.plural == "statefulsets":
        changed = [
            key
            for key in sorted({*old_spec, *spec} - _MUTABLE_STATEFULSET_FIELDS)
            if old_spec.get(key) != spec.get(key)
        ]
        if changed:
            allowed = "', '".join(sorted(_MUTABLE_STATEFULSET_FIELDS))
            message = f"updates to statefulset spec for fields other than '{allowed}' are forbidden"
            return [forbidden_field("spec", f"{message} (changed: {', '.join(changed)})")]
    if kind.plural in ("deployments", "replicasets") and old_spec.get("selector") != spec.get("selector"):
        return [bad("spec.selector", str(spec.get("selector")), "field is immutable")]
    if kind.plural == "services" and old_spec.get("clusterIP") not in (None, "", spec.get("clusterIP")):
        return [bad("spec.clusterIPs[0]", spec.get("clusterIP"), "may not change once set")]
    return []


_MUTABLE_STATEFULSET_FIELDS = {
    "replicas",
    "ordinals",
    "template",
    "updateStrategy",
    "revisionHistoryLimit",
    "persistentVolumeClaimRetentionPolicy",
    "minReadySeconds",
}


def _pod(obj: dict[str, Any]) -> list[Cause]:
    return _pod_spec(obj.get("spec") or {}, "spec")


def _pod_spec(spec: dict[str, Any], path: str) -> list[Cause]:  # noqa: C901
    causes: list[Cause] = []
    if not spec.get("containers"):
        causes.append(required(f"{path}.containers"))
    names: set[str] = set()
    for field in ("initContainers", "containers"):
        items = spec.get(field) or []
        if not isinstance(items, list):
            causes.append(bad(f"{path}.{field}", type(items).__name__, "must be a list"))
            continue
        for index, container in enumerate(items):
            item_path = f"{path}.{field}[{index}]"
            if not isinstance(container, dict):
                causes.append(bad(item_path, str(container), "must be an object"))
                continue
            causes += [required(f"{item_path}.{key}") for key in ("name", "image") if not container.get(key)]
            if container.get("name") and not is_label(container["name"]):
                message = "must be a lowercase RFC 1123 label of at most 63 characters"
                causes.append(bad(f"{item_path}.name", container["name"], message))
            if container.get("name") in names:
                causes.append(
                    Cause(f"{item_path}.name", "FieldValueDuplicate", f'Duplicate value: "{container["name"]}"')
                )
            names.add(str(container.get("name")))
            for number, variable in enumerate(container.get("env") or []):
                if not isinstance(variable, dict) or not variable.get("name"):
                    causes.append(required(f"{item_path}.env[{number}].name"))
                elif not isinstance(variable.get("value", ""), str):
                    causes.append(bad(f"{item_path}.env[{number}].value", variable["value"], "must be a string"))
    if spec.get("restartPolicy") not in ("Always", "OnFailure", "Never"):
        causes.append(bad(f"{path}.restartPolicy", spec.get("restartPolicy"), "must be Always, OnFailure or Never"))
    volumes = {volume.get("name") for volume in spec.get("volumes") or [] if isinstance(volume, dict)}
    for field in ("initContainers", "containers"):
        for index, container in enumerate(spec.get(field) or []):
            for number, mount in enumerate(
                (container.get("volumeMounts") if isinstance(container, dict) else None) or []
            ):
                if mount.get("name") not in volumes:
                    item_path = f"{path}.{field}[{index}].volumeMounts[{number}].name"
                    causes.append(Cause(item_path, "FieldValueNotFound", f'Not found: "{mount.get("name")}"'))
    return causes


def _pod_changes(old_spec: dict[str, Any], spec: dict[str, Any]) -> list[Cause]:
    """Reject changes to the immutable parts of a pod spec.

    Images, deadlines, tolerations and scheduling gates can be changed, and an unscheduled pod can be assigned a node.
    """
    mutable = {"activeDeadlineSeconds", "terminationGracePeriodSeconds", "tolerations", "schedulingGates"}
    if not old_spec.get("nodeName"):
        mutable.add("nodeName")

    def immutable_fields(pod_spec: dict[str, Any]) -> dict[str, Any]:
        fields = {key: value for key, value in pod_spec.items() if key not in mutable}
        for field in ("containers", "initContainers"):
            fields[field] = [
                {key: value for key, value in item.items() if key not in ("image", "imagePullPolicy")}
                for item in fields.get(field) or []
            ]
        return fields

    old_fields, new_fields = immutable_fields(old_spec), immutable_fields(spec)
    changed = [key for key in sorted({*old_fields, *new_fields}) if old_fields.get(key) != new_fields.get(key)]
    if not changed:
        return []
    message = (
        "pod updates may not change fields other than `spec.containers[*].image`,`spec.initContainers[*].image`,"
        "`spec.activeDeadlineSeconds`,`spec.terminationGracePeriodSeconds`,`spec.tolerations` "
        f"(changed: {', '.join(changed)})"
    )
    return [forbidden_field("spec", message)]


def _workload(obj: dict[str, Any]) -> list[Cause]:
    spec = obj.get("spec") or {}
    causes: list[Cause] = []
    template = spec.get("template")
    if not isinstance(template, dict):
        return [required("spec.template")]
    if not isinstance(spec.get("selector"), dict) or not spec["selector"]:
        causes.append(required("spec.selector"))
    else:
        labels = (template.get("metadata") or {}).get("labels") or {}
        if not selector_matches(spec["selector"], labels):
            causes.append(
                bad("spec.template.metadata.labels", str(labels), "`selector` does not match template `labels`")
            )
    replicas = spec.get("replicas")
    if not isinstance(replicas, int) or isinstance(replicas, bool) or replicas < 0:
        causes.append(bad("spec.replicas", replicas, "must be greater than or equal to 0"))
    # Treat a StatefulSet's claim templates as pod volumes, because containers can mount them.
    claims = [
        claim.get("metadata") or {} for claim in spec.get("volumeClaimTemplates") or [] if isinstance(claim, dict)
    ]
    pod_spec = dict(template.get("spec") or {})
    pod_spec["volumes"] = [*(pod_spec.get("volumes") or []), *({"name": meta.get("name")} for meta in claims)]
    return causes + _pod_spec(pod_spec, "spec.template.spec")


def _secret(obj: dict[str, Any]) -> list[Cause]:
    string_data = obj.pop("stringData", None) or {}
    data = obj.get("data") or {}
    if not isinstance(data, dict) or not isinstance(string_data, dict):
        return [bad("data", type(data).__name__, "must be a map")]
    causes: list[Cause] = []
    for key, value in string_data.items():
        if not isinstance(value, str):
            causes.append(bad(f"stringData[{key}]", value, "must be a string"))
        else:
            data[key] = base64.b64encode(value.encode()).decode()
    size = 0
    for key, value in data.items():
        # Never include a Secret's value in an error message, because it may be a password.
        try:
            size += len(base64.b64decode(value or "", validate=True))
        except binascii.Error, ValueError, TypeError:
            causes.append(bad(f"data[{key}]", "<hidden>", "must be base64-encoded; use stringData for plain text"))
    if size > _OBJECT_LIMIT:
        causes.append(Cause("data", "FieldValueTooLong", f"Too long: may not be more than {_OBJECT_LIMIT} bytes"))
    if data and not causes:
        obj["data"] = data
    return causes


def _config_map(obj: dict[str, Any]) -> list[Cause]:
    data = obj.get("data") or {}
    if not isinstance(data, dict):
        return [bad("data", type(data).__name__, "must be a map")]
    causes = [
        bad(f"data[{key}]", value, "must be a string; quote it in YAML")
        for key, value in data.items()
        if not isinstance(value, str)
    ]
    if not causes and sum(len(key) + len(value) for key, value in data.items()) > _OBJECT_LIMIT:
        causes.append(Cause("", "FieldValueTooLong", f"Too long: may not be more than {_OBJECT_LIMIT} bytes"))
    return causes


def _immutable_data_changes(old: dict[str, Any], new: dict[str, Any]) -> list[Cause]:
    causes: list[Cause] = []
    if old.get("type") != new.get("type"):
        causes.append(bad("type", new.get("type"), "field is immutable"))
    if old.get("immutable"):
        if not new.get("immutable"):
            causes.append(forbidden_field("immutable", "field is immutable when `immutable` is set"))
        if old.get("data") != new.get("data"):
            causes.append(forbidden_field("data", "field is immutable when `immutable` is set"))
    return causes


def _service(obj: dict[str, Any]) -> list[Cause]:
    spec = obj.get("spec") or {}
    causes: list[Cause] = []
    ports = spec.get("ports") or []
    if not ports and spec.get("clusterIP") != "None" and spec.get("type") != "ExternalName":
        causes.append(required("spec.ports"))
    for index, port in enumerate(ports):
        number = port.get("port") if isinstance(port, dict) else None
        if not isinstance(number, int) or not 0 < number < 65536:
            causes.append(bad(f"spec.ports[{index}].port", number, "must be between 1 and 65535, inclusive"))
        if len(ports) > 1 and isinstance(port, dict) and not port.get("name"):
            causes.append(required(f"spec.ports[{index}].name"))
    return causes


def _claim(obj: dict[str, Any]) -> list[Cause]:
    spec = obj.get("spec") or {}
    causes = [] if spec.get("accessModes") else [required("spec.accessModes", "at least 1 access mode is required")]
    if not ((spec.get("resources") or {}).get("requests") or {}).get("storage"):
        causes.append(required("spec.resources[storage]"))
    return causes


def _budget(obj: dict[str, Any]) -> list[Cause]:
    spec = obj.get("spec") or {}
    if spec.get("minAvailable") is not None and spec.get("maxUnavailable") is not None:
        return [bad("spec", "", "minAvailable and maxUnavailable cannot be both set")]
    return []


def _event(obj: dict[str, Any]) -> list[Cause]:
    return [] if isinstance(obj.get("involvedObject"), dict) else [required("involvedObject")]


def _needs_spec(obj: dict[str, Any]) -> list[Cause]:
    return [] if isinstance(obj.get("spec"), dict) else [required("spec")]


_BY_PLURAL: dict[str, Callable[[dict[str, Any]], list[Cause]]] = {
    "pods": _pod,
    "statefulsets": _workload,
    "deployments": _workload,
    "replicasets": _workload,
    "secrets": _secret,
    "configmaps": _config_map,
    "services": _service,
    "persistentvolumeclaims": _claim,
    "poddisruptionbudgets": _budget,
    "events": _event,
    "innodbclusters": innodbcluster.validation_errors,
    "workflows": _needs_spec,
    "workflowtemplates": _needs_spec,
    "clusterworkflowtemplates": _needs_spec,
    "cronworkflows": _needs_spec,
    "sensors": _needs_spec,
    "eventsources": _needs_spec,
}


def type_errors(kind: Kind, obj: dict[str, Any]) -> list[Cause]:
    """Return an error for each field that has the wrong type. For custom resources, check only the metadata."""
    if kind.custom:
        causes = [] if isinstance(obj.get("spec", {}), dict) else [_type_error("spec", obj["spec"], "an object")]
        return causes + _check_types(obj["metadata"], "metadata")
    return _check_types(obj, "")


def _check_types(value: Any, path: str) -> list[Cause]:  # noqa: C901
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
