"""Merges partial InnoDBCluster specs."""

from collections.abc import Collection, Mapping
from copy import deepcopy
from typing import Any

from steps.clients.kube.api import Object
from steps.clients.mysql.option_file import loose_settings, merge_settings, settings_of
from steps.core.documents import lookup

_NAMED_LISTS = ("containers", "initContainers", "env")


def merge_specs(base: Object, override: Object) -> Object:
    """Return a copy of `base` with the fields of `override`. A null removes a field.

    Containers and environment variables are merged by name, and `mycnf` by variable. Other lists and the keyring
    are replaced.
    """
    result = deepcopy(base)
    for key, value in override.items():
        result[key] = _merge_field(key, result.get(key), value)
    return {key: value for key, value in result.items() if value is not None}


def _merge_field(key: str, old: Any, new: Any) -> Any:
    if isinstance(new, dict):
        old = None if key == "keyring" else old  # A cluster can have only one kind of keyring.
        return merge_specs(old if isinstance(old, dict) else {}, new)
    if key == "mycnf" and isinstance(new, str):
        return merge_mycnf(old or "", new)
    if key in _NAMED_LISTS and isinstance(new, list):
        items = {str(lookup(item, "name")): item for item in old or ()}
        for item in new:
            name = str(lookup(item, "name"))
            earlier = None if key == "env" else items.get(name)  # A variable cannot have both a value and a source.
            items[name] = _merge_field("", earlier, item)
        return list(items.values()) or None  # The operator fails on an empty list.
    return deepcopy(new)


def merge_mycnf(base: str, override: str) -> str:
    """Return an option file with the server settings of both. The operator lets a file omit its section."""
    text = base or override
    text = text if "[mysqld]" in text else f"[mysqld]\n{text}"
    if not base:
        return text
    return merge_settings(text, settings_of(override), loose=loose_settings(override))


def with_settings(
    mycnf: str, settings: Mapping[str, str], *, kept: Collection[str], loose: Collection[str] = ()
) -> str:
    """Return an option file with `settings`, except for the variables in `kept`."""
    changed = {name: value for name, value in settings.items() if name not in kept}
    return merge_settings(merge_mycnf("", mycnf), changed, loose=loose)
