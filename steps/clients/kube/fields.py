"""Checks a part of a Kubernetes object against the models of the official client."""

import re
from collections.abc import Iterator
from typing import Any

lazy from kubernetes.client import models

from steps.clients.kube.quantities import is_quantity

_SCALARS = {"str": (str, "a string in quotes"), "int": (int, "an integer"), "bool": (bool, "true or false")}
_LIST = re.compile(r"[Ll]ist\[(.+)\]")
_MAP = re.compile(r"[Dd]ict[\[(]str, (.+)[\])]")
_QUANTITY = re.compile(r".*\.resources\.(requests|limits)\..+")


def invalid_fields(value: Any, kind: str, path: str) -> Iterator[str]:
    """Describe each unknown field and each value of a wrong type. Required fields may be missing.

    Args:
        kind: The type as the client spells it, such as ``V1PodSpec`` or ``List[str]``.
    """
    if _QUANTITY.fullmatch(path):
        if not is_quantity(value):
            yield f"{path} must be a quantity, such as 500m or 4Gi"
    elif kind in _SCALARS:
        expected, description = _SCALARS[kind]
        if type(value) is not expected:
            yield f"{path} must be {description}"
    elif of_list := _LIST.fullmatch(kind):
        if not isinstance(value, list):
            yield f"{path} must be a list"
            return
        for item in value:
            yield from invalid_fields(item, of_list[1], f"{path}[]")
    elif kind.startswith("V1") or _MAP.fullmatch(kind):
        yield from _invalid_entries(value, kind, path)


def _invalid_entries(value: Any, kind: str, path: str) -> Iterator[str]:

    if not isinstance(value, dict):
        yield f"{path} must be a mapping"
        return
    if of_map := _MAP.fullmatch(kind):
        kinds = dict.fromkeys(value, of_map[1])
    else:
        model = getattr(models, kind)
        kinds = {key: model.openapi_types[attribute] for attribute, key in model.attribute_map.items()}
    if kind == "V1Container" and "name" not in value:
        yield f"{path} needs a name"
    for key, item in value.items():
        if key in kinds:
            yield from invalid_fields(item, kinds[key], f"{path}.{key}")
        else:
            yield f"{path}.{key} is an unknown field"
