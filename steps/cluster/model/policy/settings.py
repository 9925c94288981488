"""The ConfigMap with the settings of an installation."""

from collections.abc import Iterable

from steps.clients.kube.api import Object
from steps.clients.kube.config_maps import BinaryKeys, config_map_data
lazy from steps.cluster.model.client import Kube

SETTINGS = "tiphys-settings"
VERSION_SETTING = "mysql-version"
OPERATOR_SETTING = "operator-version"


def read_setting(kube: Kube, key: str) -> str:
    """Return the value of a setting, or an empty string if it is not set."""
    return config_map_data(kube.find("configmaps", SETTINGS), [key]).get(key, "").strip()


def add_setting(objects: Iterable[Object], key: str, value: str) -> None:
    """Set a key of the ConfigMap among the objects of an installation."""
    for each in objects:
        if (each["kind"], each["metadata"]["name"]) == ("ConfigMap", SETTINGS):
            each["data"] = {**each.get("data", {}), key: value}


def kill_switch_in(settings: Object | None, key: str) -> str | None:
    """Return the value of a kill switch, or None if it is not set. A value that is not text counts as off."""
    try:
        return config_map_data(settings, [key]).get(key)
    except BinaryKeys:
        return "binaryData that is not UTF-8"


def is_switched_off(drills: str | None) -> bool:
    """Return whether a kill switch, such as that for drills, is set to anything other than "on"."""
    return drills is not None and drills.strip().lower() != "on"
