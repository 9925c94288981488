"""The ConfigMap with the settings of an installation."""

from steps.clients.kube.api import Object
from steps.clients.kube.config_maps import BinaryKeys, config_map_data

SETTINGS = "tiphys-settings"


def kill_switch_in(settings: Object | None, key: str) -> str | None:
    """Return the value of a kill switch, or None if it is not set. A value that is not text counts as off."""
    try:
        return config_map_data(settings, [key]).get(key)
    except BinaryKeys:
        return "binaryData that is not UTF-8"


def is_switched_off(drills: str | None) -> bool:
    """Return whether a kill switch, such as that for drills, is set to anything other than "on"."""
    return drills is not None and drills.strip().lower() != "on"
