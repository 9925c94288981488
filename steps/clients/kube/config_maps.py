"""Reads the text in a ConfigMap that a user has written."""

from collections.abc import Collection, Mapping
from typing import Any

from steps.clients.kube.pods import name_of
from steps.core.errors import BadParameters

NOT_TEXT = "it is under binaryData, where kubectl puts a file that is not UTF-8"


class BinaryKeys(BadParameters):
    """A ConfigMap has keys whose encoding is unknown.

    Attributes:
        keys: The keys under `binaryData`.
        readable: The values of the other keys.
    """

    def __init__(self, name: str, keys: list[str], readable: dict[str, str]) -> None:
        super().__init__(
            f"The key {', '.join(keys)} of ConfigMap {name} cannot be read: {NOT_TEXT}. Save the file as UTF-8, and "
            "create the ConfigMap again."
        )
        self.keys = keys
        self.readable = readable


def config_map_data(config_map: Mapping[str, Any] | None, needed: Collection[str] | None = None) -> dict[str, str]:
    """Return the values of a ConfigMap, which are empty if it does not exist.

    Args:
        needed: The keys that the caller reads. The default is all keys.

    Raises:
        BinaryKeys: One of those keys is under `binaryData`.
    """
    if config_map is None:
        return {}
    data: dict[str, str] = config_map.get("data") or {}
    binary = [key for key in config_map.get("binaryData") or {} if needed is None or key in needed]
    if binary:
        raise BinaryKeys(name_of(config_map), sorted(binary), data)
    return data
