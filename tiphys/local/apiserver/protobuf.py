r"""Decoder for the protobuf request bodies that `kubectl create NAME ...` and `kubectl auth can-i` send.

These commands use client-go's typed clients, which send only protobuf. A body consists of the four bytes ``k8s\0``
and an envelope that contains the object's type and the object. Field numbers come from Kubernetes' generated.proto
files. Fields that are not in the tables below are rejected, never silently dropped.
"""

import base64
from collections.abc import Iterator
from dataclasses import dataclass
from http import HTTPStatus
from typing import Any

from tiphys.local.api.errors import ApiError

MEDIA = "application/vnd.kubernetes.protobuf"
_MAGIC = b"k8s\x00"
_VARINT, _FIXED64, _BYTES, _FIXED32 = 0, 1, 2, 5


@dataclass(frozen=True)
class _Field:
    """A protobuf field, with its JSON name, its type and whether it is repeated."""

    name: str
    type: str = "string"
    repeated: bool = False


_Message = dict[int, _Field]

_META: _Message = {
    1: _Field("name"),
    2: _Field("generateName"),
    3: _Field("namespace"),
    5: _Field("uid"),
    6: _Field("resourceVersion"),
    7: _Field("generation", "int"),
    11: _Field("labels", "map:string"),
    12: _Field("annotations", "map:string"),
    14: _Field("finalizers", repeated=True),
}
_MESSAGES: dict[str, _Message] = {
    "ObjectMeta": _META,
    "ConfigMap": {
        1: _Field("metadata", "ObjectMeta"),
        2: _Field("data", "map:string"),
        3: _Field("binaryData", "map:bytes"),
        4: _Field("immutable", "bool"),
    },
    "Secret": {
        1: _Field("metadata", "ObjectMeta"),
        2: _Field("data", "map:bytes"),
        3: _Field("type"),
        4: _Field("stringData", "map:string"),
        5: _Field("immutable", "bool"),
    },
    "Namespace": {1: _Field("metadata", "ObjectMeta")},
    "ServiceAccount": {1: _Field("metadata", "ObjectMeta")},
    "SelfSubjectAccessReview": {1: _Field("metadata", "ObjectMeta"), 2: _Field("spec", "ReviewSpec")},
    "ReviewSpec": {
        1: _Field("resourceAttributes", "ResourceAttributes"),
        2: _Field("nonResourceAttributes", "PathAttributes"),
    },
    "ResourceAttributes": {
        number: _Field(name)
        for number, name in enumerate(
            ("namespace", "verb", "group", "version", "resource", "subresource", "name"), start=1
        )
    },
    "PathAttributes": {1: _Field("path"), 2: _Field("verb")},
    "Deployment": {1: _Field("metadata", "ObjectMeta"), 2: _Field("spec", "DeploymentSpec")},
    "DeploymentSpec": {
        1: _Field("replicas", "int"),
        2: _Field("selector", "LabelSelector"),
        3: _Field("template", "PodTemplateSpec"),
    },
    "LabelSelector": {1: _Field("matchLabels", "map:string")},
    "PodTemplateSpec": {1: _Field("metadata", "ObjectMeta"), 2: _Field("spec", "PodSpec")},
    "PodSpec": {2: _Field("containers", "Container", repeated=True)},
    "Container": {
        1: _Field("name"),
        2: _Field("image"),
        3: _Field("command", repeated=True),
        4: _Field("args", repeated=True),
        6: _Field("ports", "ContainerPort", repeated=True),
    },
    "ContainerPort": {1: _Field("name"), 3: _Field("containerPort", "int"), 4: _Field("protocol")},
}
_OBJECTS = ("ConfigMap", "Secret", "Namespace", "ServiceAccount", "Deployment", "SelfSubjectAccessReview")


def decode(data: bytes) -> dict[str, Any]:
    """Decode a protobuf request body into an object.

    Raises:
        ApiError: 415 if the kind or one of its fields is not supported, or 400 if the body is malformed.
    """
    if not data.startswith(_MAGIC):
        raise ApiError(
            HTTPStatus.BAD_REQUEST,
            "BadRequest",
            "the body is not Kubernetes protobuf because it does not begin with k8s\\0",
        )
    try:
        envelope = {number: value for number, _, value in _fields(data[len(_MAGIC) :])}
        names = {number: value.decode() for number, _, value in _fields(envelope[1])}
        kind = names[2]
        if kind not in _OBJECTS:
            raise _unsupported(kind)
        obj = _read(kind, envelope.get(2, b""), kind)
    except (IndexError, KeyError, AttributeError, UnicodeDecodeError, ValueError) as error:
        raise ApiError(HTTPStatus.BAD_REQUEST, "BadRequest", f"malformed protobuf body: {error!r}") from error
    return {"apiVersion": names[1], "kind": kind, **obj}


def _unsupported(subject: str) -> ApiError:
    return ApiError(
        HTTPStatus.UNSUPPORTED_MEDIA_TYPE,
        "UnsupportedMediaType",
        f"the local API server does not support {subject} in protobuf format. Send JSON or YAML instead: kubectl "
        "create ... --dry-run=client -o yaml | kubectl create -f -",
    )


def _read(message: str, data: bytes, path: str) -> dict[str, Any]:
    fields, decoded = _MESSAGES[message], dict[str, Any]()
    for number, _, value in _fields(data):
        field = fields.get(number)
        if field is None:
            # Skip unknown fields that are empty, because Go encodes an empty message for every unset struct.
            if value in (b"", 0) or not _has_content(value):
                continue
            raise _unsupported(f"field number {number} of {path}")
        if field.type.startswith("map:"):
            entry = {key: item for key, _, item in _fields(value)}
            text = entry.get(2, b"")
            map_value = base64.b64encode(text).decode() if field.type == "map:bytes" else text.decode()
            decoded.setdefault(field.name, {})[entry.get(1, b"").decode()] = map_value
            continue
        field_value = _value(field, value, f"{path}.{field.name}")
        if field.repeated:
            decoded.setdefault(field.name, []).append(field_value)
        elif field_value != "":
            decoded[field.name] = field_value
    return decoded


def _value(field: _Field, value: Any, path: str) -> Any:
    if field.type == "string":
        return value.decode()
    if field.type == "int":
        return int(value)
    if field.type == "bool":
        return bool(value)
    return _read(field.type, value, path)


def _has_content(value: Any) -> bool:
    """Return whether an unknown field contains data. Zeros, empty strings and empty messages are not data."""
    if isinstance(value, int):
        return value != 0
    try:
        return any(_has_content(inner) for _, _, inner in _fields(value))
    except IndexError, ValueError:
        return True


def _fields(data: bytes) -> Iterator[tuple[int, int, Any]]:
    offset = 0
    while offset < len(data):
        tag, offset = _varint(data, offset)
        number, wire = tag >> 3, tag & 7
        value: Any
        if wire == _VARINT:
            value, offset = _varint(data, offset)
        elif wire == _BYTES:
            size, offset = _varint(data, offset)
            if offset + size > len(data):
                raise ValueError("a field extends past the end of the message")
            value, offset = data[offset : offset + size], offset + size
        elif wire in (_FIXED64, _FIXED32):
            size = 8 if wire == _FIXED64 else 4
            value, offset = int.from_bytes(data[offset : offset + size], "little"), offset + size
        else:
            raise ValueError(f"unknown wire type {wire}")
        yield number, wire, value


def _varint(data: bytes, offset: int) -> tuple[int, int]:
    value = shift = 0
    while True:
        byte = data[offset]
        offset += 1
        value |= (byte & 0x7F) << shift
        if not byte & 0x80:
            return value, offset
        shift += 7
        if shift > 63:
            raise ValueError("a varint is longer than 64 bits")
