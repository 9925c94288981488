"""The JSON schema of the chart's values. charts/tiphys/values.yaml describes each value."""

import re
from collections.abc import Iterator
from typing import Any

from eventsources.scopes import AUTO_SCOPES, SCOPES
from steps.clients.kube.api import Object
from steps.cluster.model.policy import declaration
from tiphys.install.pod_values import REMOVE, SIZES

SETTINGS = "tiphys-settings"
KILL_SWITCH = "drills"
OPTIONAL_SETTINGS = (
    "s3-prefix",
    "clone-networks",
    "require-encryption",
    "retired-backup-key",
    "report-retention-days",
    "artifact-secret",
    "mysql-version",
    "operator-version",
)
"""Settings that the schema allows even if no manifest refers to them."""

# These patterns avoid lookahead, because Helm 3 and 4 evaluate them with Go's regexp package.
_DNS_LABEL = r"[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?"
_OBJECT_NAME = r"[a-z0-9]([a-z0-9.-]{0,251}[a-z0-9])?"
_LABEL_VALUE = r"[A-Za-z0-9]([A-Za-z0-9._-]{0,61}[A-Za-z0-9])?"
_KEY = rf"({_OBJECT_NAME}/)?{_LABEL_VALUE}"
_PATH_PART = r"[a-z0-9]+(([._]|__|-+)[a-z0-9]+)*"
_REPOSITORY = rf"([A-Za-z0-9.-]+(:[0-9]+)?/)?{_PATH_PART}(/{_PATH_PART})*"
_QUANTITY = r"([0-9]+(\.[0-9]+)?|\.[0-9]+)(m|k|[MGT]|[KMGT]i)?"
BACKUP_VOLUME = {
    "size": ("[1-9][0-9]*[MGT]i?", "a size such as 100Gi"),
    "existingClaim": (_OBJECT_NAME, "the name of a PersistentVolumeClaim"),
    "image": (rf"{_REPOSITORY}(:[\w.-]+)?(@sha256:[0-9a-f]{{64}})?", "an image such as example.com/versitygw:v1.8.0"),
}

_BOOLEAN = {"type": "boolean"}
_STRING = {"type": "string"}
_SCALAR = {"type": ["string", "number", "boolean"]}
"""Schema for a scalar value, which the templates convert to a string.

Booleans and numbers are allowed because YAML parses an unquoted `on` or `8` as such.
"""
_TYPES: dict[str, tuple[type, ...]] = {
    "object": (dict,),
    "array": (list,),
    "string": (str,),
    "boolean": (bool,),
    "integer": (int,),
    "number": (int, float),
}
_LABEL = _SCALAR | {"pattern": f"^({_LABEL_VALUE})?$"}
# Argo reads a number of slots directly, and fails every run if the value is not an integer.
_SLOTS = {"type": ["integer", "string"], "minimum": 1, "pattern": "^[1-9][0-9]*$"}
_SETTING_RULES: dict[str, Object] = {
    "max-concurrent-runs": _SLOTS,
    "s3-prefix": {"type": ["string", "integer"], "pattern": "^/?([A-Za-z0-9_][A-Za-z0-9_.=-]*(/|$))*$"},
    "artifact-secret": {"type": "string", "pattern": f"^({_OBJECT_NAME})?$"},
    KILL_SWITCH: {"description": "Not allowed. The chart refuses it, and explains how to set the kill switch."},
}


def values_schema(objects: list[Object]) -> Object:
    """Return the JSON schema of the chart's values. It allows every setting that `objects` define or refer to."""
    settings = sorted({*_setting_keys(objects), *OPTIONAL_SETTINGS, KILL_SWITCH})
    values = {
        "image": _fields(
            repository=_empty_or(_REPOSITORY),
            tag={"type": ["string", "integer"], "pattern": r"^([A-Za-z0-9_][A-Za-z0-9._-]{0,127})?$"},
            digest=_empty_or("sha256:[0-9a-f]{64}"),
        ),
        "imagePullSecrets": {
            "type": "array",
            "items": _fields(name=_matching(_OBJECT_NAME))
            | {"type": ["string", "object"], "pattern": f"^{_OBJECT_NAME}$", "required": ["name"]},
        },
        "s3": _fields(existingSecret=_matching(_OBJECT_NAME)),
        "backupVolume": _fields(createSecret=_BOOLEAN, **{key: _empty_or(it[0]) for key, it in BACKUP_VOLUME.items()}),
        "backupKey": _fields(existingSecret=_matching(_OBJECT_NAME)),
        "notifications": _fields(existingSecret=_matching(_OBJECT_NAME)),
        "artifactRepository": _fields(
            bucket=_empty_or("[A-Za-z0-9][A-Za-z0-9._-]{1,61}[A-Za-z0-9]"),
            endpoint=_empty_or(r"https?://[^/@?#\s]+/?"),
            region=_STRING,
            useSDKCreds=_BOOLEAN,
            useSessionToken=_BOOLEAN,
            useCABundle=_BOOLEAN,
        ),
        "settings": _fields(**{key: _SETTING_RULES.get(key, _SCALAR) for key in settings}),
        "slots": _fields(verifications=_SLOTS),
        "clusters": _map(_DNS_LABEL, _declared_cluster()),
        "profiles": _map(_DNS_LABEL, {"type": ["object", "string"]}),
        "argo": _fields(instanceID=_LABEL | {"type": ["string", "integer"]}),
        "delegation": _fields(enabled=_BOOLEAN),
        "nodePermissions": _fields(enabled=_BOOLEAN),
        "events": _fields(enabled=_BOOLEAN, namespace=_empty_or(_DNS_LABEL), existingSecret=_empty_or(_OBJECT_NAME)),
        "activation": _fields(enabled=_BOOLEAN),
        "networkPolicies": _fields(enabled=_BOOLEAN),
        **_pod_values(replicas={"enum": [1, 3, 5]}),
        "serviceAccount": _fields(annotations=_map(_KEY, _SCALAR)),
        # Allow `global` and `enabled`, which Helm passes to this chart if it is used as a subchart.
        "global": {"type": "object"},
        "enabled": _BOOLEAN,
        # Helm adds this value for the subchart that holds the objects.
        "objects": {"type": "object"},
    }
    # Mark a value as required if the chart's templates cannot be rendered without it.
    # Even a value with a default can be missing, because Helm removes a value that the user sets to null.
    for name in ("s3", "backupKey"):
        values[name]["required"] = ["existingSecret"]
    required = ["image", "s3", "backupKey", "artifactRepository", "argo", "nodePermissions", "events", "serviceAccount"]
    return {"$schema": "http://json-schema.org/draft-07/schema#", **_fields(**values), "required": required}


def installer_schema() -> Object:
    """Return the schema of the values that `tiphys install --values` accepts too."""
    return _fields(**_pod_values())


def _pod_values(**bus: Object) -> Object:
    amount = {"type": ["string", "number"], "minimum": 0, "pattern": f"^({_QUANTITY}|{REMOVE})$"}
    amounts = _fields(**dict.fromkeys(("cpu", "memory", "ephemeral-storage"), amount))
    volume = _fields(enabled=_BOOLEAN, size=_matching("[1-9][0-9]*[MGT]i?"), storageClass=_empty_or(_OBJECT_NAME))
    key = _fields(name=_matching(_OBJECT_NAME), key=_STRING, optional=_BOOLEAN) | {"required": ["name", "key"]}
    source = _fields(secretKeyRef=key, configMapKeyRef=key)
    variable = _fields(name=_matching("[A-Za-z_][A-Za-z0-9_]*"), value=_SCALAR, valueFrom=source)
    return {
        "tolerations": {
            "type": "array",
            "items": _fields(
                key=_STRING,
                operator={"enum": ["Equal", "Exists"]},
                value=_STRING,
                effect={"enum": ["", "NoSchedule", "PreferNoSchedule", "NoExecute"]},
                tolerationSeconds={"type": "integer"},
            ),
        },
        "nodeSelector": _map(_KEY, _LABEL),
        "commonLabels": _map(_KEY, _LABEL),
        "env": {"type": "array", "items": variable | {"required": ["name"]}},
        "priorityClassName": _empty_or(_OBJECT_NAME),
        "podAnnotations": _map(_KEY, {"type": ["string", "integer", "boolean"]}),
        "resources": _fields(**dict.fromkeys(SIZES, _fields(requests=amounts, limits=amounts))),
        "omitRunAsUser": _BOOLEAN,
        "allowEviction": _BOOLEAN,
        "eventBus": _fields(persistence=volume, **bus),
        "tokenScopes": {"type": ["array", "string"], "pattern": f"^{AUTO_SCOPES}$", "items": {"enum": list(SCOPES)}},
    }


def violations(value: Any, schema: Object, path: str = "") -> Iterator[str]:
    """Yield a message for each part of `value` that violates `schema`. Only the keywords of `_pod_values` are known."""
    types = schema.get("type", ["string"])
    types = [types] if isinstance(types, str) else types
    if not any(type(value) in _TYPES[name] for name in types):
        yield f"{path or 'the file'} is {value!r}; expected {' or '.join(types)}"
    elif isinstance(value, list):
        for index, item in enumerate(value):
            yield from violations(item, schema["items"], f"{path}[{index}]")
    elif isinstance(value, dict):
        known = schema.get("properties", {})
        yield from (f"{path} lacks {key}" for key in schema.get("required", []) if key not in value)
        for key, item in value.items():
            name = f"{path}.{key}".removeprefix(".")
            yield from violations(key, schema.get("propertyNames", {}), f"a key of {path or 'the file'}")
            if rule := known.get(key) or schema["additionalProperties"]:
                yield from violations(item, rule, name)
            else:
                yield f"{name} is unknown; expected one of {', '.join(known)}"
    elif value not in schema.get("enum", [value]) or not re.search(schema.get("pattern", ""), str(value)):
        yield f"{path} cannot be {value!r}"


def _declared_cluster() -> Object:
    """Return the schema for an entry in `clusters`. It rejects keys and values that the steps would ignore."""
    labels = {}
    for key, values in declaration.LABELS.items():
        spellings: list[str | bool] = [text for value, others in values.items() for text in (value, *others)]
        if "true" in spellings:
            spellings += [True, False]
        labels[key] = {"enum": list(dict.fromkeys(spellings))}

    def with_optional_domain(keys: Object) -> Object:
        return _fields(**keys, **{key.removeprefix(declaration.DOMAIN): value for key, value in keys.items()})

    annotations = dict.fromkeys(declaration.ANNOTATIONS, _STRING)
    return _fields(labels=with_optional_domain(labels), annotations=with_optional_domain(annotations))


def _setting_keys(node: Any) -> Iterator[str]:
    if isinstance(node, list):
        for child in node:
            yield from _setting_keys(child)
    elif isinstance(node, dict):
        if node.get("name") == SETTINGS and "key" in node:
            yield node["key"]
        if node.get("kind") == "ConfigMap" and node["metadata"].get("name") == SETTINGS:
            yield from node["data"]
        yield from _setting_keys(list(node.values()))


def _fields(**properties: Object) -> Object:
    return {"type": "object", "properties": properties, "additionalProperties": False}


def _map(key_pattern: str, value: Object) -> Object:
    return {"type": "object", "propertyNames": {"pattern": f"^{key_pattern}$"}, "additionalProperties": value}


def _matching(pattern: str) -> Object:
    return {"type": "string", "pattern": f"^{pattern}$"}


def _empty_or(pattern: str) -> Object:
    return _matching(f"({pattern})?")
