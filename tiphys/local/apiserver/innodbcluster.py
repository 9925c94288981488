"""Schema of InnoDBCluster (mysql.oracle.com/v2), based on the CRD of MySQL Operator 9.1.

All top-level spec fields are listed so that typos are detected. Nested fields are listed only if Tiphys or the local
operator reads them. The CRD allows names of up to 40 characters, but the operator allows only 28 because it derives
longer names from them. This schema enforces the operator's limit.
"""

import re
from typing import Any

from tiphys.local.apiserver.errors import Cause, bad, required

NAME_LIMIT = 28

_VERSION = r"^\d+\.\d+\.\d+(-.+)?"
_STRING: dict[str, Any] = {"type": "string"}
_OBJECT: dict[str, Any] = {"type": "object"}
_STRINGS: dict[str, Any] = {"type": "array", "items": _STRING}

SCHEMA: dict[str, Any] = {
    "type": "object",
    "required": ["secretName"],
    "properties": {
        "secretName": _STRING,
        "tlsCASecretName": _STRING,
        "tlsSecretName": _STRING,
        "tlsUseSelfSigned": {"type": "boolean", "default": False},
        "version": {"type": "string", "pattern": _VERSION},
        "edition": {"type": "string", "pattern": "^(community|enterprise)$"},
        "imageRepository": _STRING,
        "imagePullPolicy": _STRING,
        "imagePullSecrets": {"type": "array", "items": _OBJECT},
        "serviceAccountName": _STRING,
        "baseServerId": {"type": "integer", "minimum": 0, "maximum": 4294967195, "default": 1000},
        "datadirVolumeClaimTemplate": _OBJECT,
        "datadirPermissions": _OBJECT,
        "mycnf": _STRING,
        "instances": {"type": "integer", "minimum": 1, "maximum": 9, "default": 1},
        "podSpec": _OBJECT,
        "podAnnotations": _OBJECT,
        "podLabels": _OBJECT,
        "keyring": _OBJECT,
        "initDB": _OBJECT,
        "router": {
            "type": "object",
            "properties": {
                "instances": {"type": "integer", "minimum": 0, "default": 1},
                "tlsSecretName": _STRING,
                "version": {"type": "string", "pattern": _VERSION},
                "podSpec": _OBJECT,
                "podAnnotations": _OBJECT,
                "podLabels": _OBJECT,
                "bootstrapOptions": _STRINGS,
                "options": _STRINGS,
                "routingOptions": _OBJECT,
            },
        },
        "service": _OBJECT,
        "metrics": _OBJECT,
        "backupProfiles": {"type": "array", "items": {"type": "object", "required": ["name"]}},
        "backupSchedules": {"type": "array", "items": {"type": "object", "required": ["name"]}},
        "logs": _OBJECT,
        "readReplicas": {"type": "array", "items": _OBJECT},
        "serviceFqdnTemplate": _STRING,
    },
}

_TYPES: dict[str, tuple[type, ...]] = {
    "string": (str,),
    "integer": (int,),
    "boolean": (bool,),
    "object": (dict,),
    "array": (list,),
}


def apply_defaults(obj: dict[str, Any]) -> None:
    spec = obj.get("spec")
    if isinstance(spec, dict):
        _apply_defaults(SCHEMA, spec)


def validation_errors(obj: dict[str, Any]) -> list[Cause]:
    causes: list[Cause] = []
    name = obj["metadata"].get("name")
    if isinstance(name, str) and len(name) > NAME_LIMIT:
        causes.append(bad("metadata.name", name, f"an InnoDBCluster name must be no more than {NAME_LIMIT} characters"))
    if "spec" not in obj:
        return [*causes, required("spec")]
    return [*causes, *_schema_errors(SCHEMA, obj["spec"], "spec")]


def unknown_fields(obj: dict[str, Any]) -> list[str]:
    spec = obj.get("spec")
    return _unknown(SCHEMA, spec, "spec") if isinstance(spec, dict) else []


def _apply_defaults(schema: dict[str, Any], value: dict[str, Any]) -> None:
    for name, inner in schema.get("properties", {}).items():
        if "default" in inner and value.get(name) is None:
            value[name] = inner["default"]
        elif isinstance(value.get(name), dict):
            _apply_defaults(inner, value[name])


def _schema_errors(schema: dict[str, Any], value: Any, path: str) -> list[Cause]:
    type_name = schema["type"]
    has_valid_type = type(value) in _TYPES[type_name]  # Avoid isinstance(), which accepts a bool as an int.
    if not has_valid_type:
        actual = next((name for name, types in _TYPES.items() if type(value) in types), type(value).__name__)
        return [Cause(path, "FieldValueTypeInvalid", f'Invalid value: "{actual}": {path} must be of type {type_name}')]
    causes: list[Cause] = []
    if "minimum" in schema and value < schema["minimum"]:
        causes.append(bad(path, value, f"should be greater than or equal to {schema['minimum']}"))
    if "maximum" in schema and value > schema["maximum"]:
        causes.append(bad(path, value, f"should be less than or equal to {schema['maximum']}"))
    if "pattern" in schema and not re.search(schema["pattern"], value):
        causes.append(bad(path, value, f"should match '{schema['pattern']}'"))
    if type_name == "object":
        causes += [required(f"{path}.{name}") for name in schema.get("required", ()) if value.get(name) is None]
        for name, inner in schema.get("properties", {}).items():
            if value.get(name) is not None:
                causes += _schema_errors(inner, value[name], f"{path}.{name}")
    if type_name == "array":
        for index, item in enumerate(value):
            causes += _schema_errors(schema["items"], item, f"{path}[{index}]")
    return causes


def _unknown(schema: dict[str, Any], value: dict[str, Any], path: str) -> list[str]:
    properties = schema.get("properties")
    if properties is None:
        return []
    unknown = [f"{path}.{name}" for name in value if name not in properties]
    for name, inner in properties.items():
        if isinstance(value.get(name), dict):
            unknown += _unknown(inner, value[name], f"{path}.{name}")
    return unknown
