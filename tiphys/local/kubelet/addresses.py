"""Allocate pod IP addresses from one pool per node. A released address is reused as late as possible."""

import ipaddress
import json

from tiphys.local.process.files import write_json
from tiphys.local.process.settings import Settings

LAST_HOST = 253
"""Highest value for the last octet of a pod's IP address. The value 254 is reserved for the node itself."""


class AddressesExhausted(Exception):
    """All pod addresses of a node are in use."""


def node_number(name: str) -> int:
    """Return the number in a node name of the form ``node-<number>``."""
    return int(name.rpartition("-")[2])


class Addresses:
    """The pod address pools of all nodes.

    The last address allocated from each pool is saved in a file, so that a restarted kubelet does not reuse a recently
    released address. Clients may still have connections or cache entries for such an address.
    """

    def __init__(self, settings: Settings):
        self._settings = settings
        self._file = settings.home / "pods" / "addresses.json"
        self._owners: dict[str, str] = {}
        try:
            self._last: dict[str, int] = json.loads(self._file.read_text())
        except FileNotFoundError, ValueError:
            self._last = {}

    def claim(self, address: str, uid: str) -> bool:
        """Reserve the IP address that pod `uid` had before. Return False if another pod now has that address."""
        return self._owners.setdefault(address, uid) == uid

    def allocate(self, node: str, uid: str) -> str:
        """Allocate an address on `node` for pod `uid`. Raise AddressesExhausted if the node has no free address."""
        last = self._last.get(node, 0)
        for step in range(LAST_HOST):
            host = (last + step) % LAST_HOST + 1
            address = self._settings.pod_address(node_number(node), host)
            if address not in self._owners:
                self._owners[address] = uid
                self._last[node] = host
                self._file.parent.mkdir(parents=True, exist_ok=True)
                write_json(self._file, self._last)
                return address
        raise AddressesExhausted(f"all {LAST_HOST} pod addresses on {node} are in use; delete some pods")

    def release(self, uid: str) -> None:
        for address in [address for address, owner in self._owners.items() if owner == uid]:
            del self._owners[address]

    def is_ours(self, address: str) -> bool:
        """Return whether `address` is in this platform's network."""
        return ipaddress.ip_address(address) in ipaddress.ip_network(f"127.{self._settings.network}.0.0/16")
