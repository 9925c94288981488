"""Compute the routes from Service addresses to pod addresses."""

from steps.clients.kube.api import Object

Address = tuple[str, int]
"""IP address and TCP port."""


def routes(service: Object, endpoints: Object | None) -> dict[Address, tuple[Address, ...]]:
    """Map each address of a Service to the addresses of its ready pods.

    An address without ready pods maps to an empty tuple. Headless and ExternalName Services have no routes.

    Args:
        endpoints: The Endpoints object with the same name, or None if it does not exist yet.
    """
    spec = service["spec"]
    address = spec.get("clusterIP")
    if not address or address == "None" or spec.get("type") == "ExternalName":
        return {}
    found: dict[Address, tuple[Address, ...]] = {}
    for port in spec.get("ports") or []:
        if port.get("protocol", "TCP") == "TCP":
            found[(address, int(port["port"]))] = _targets(port, endpoints)
    return found


def _targets(port: Object, endpoints: Object | None) -> tuple[Address, ...]:
    targets: set[Address] = set()
    for subset in (endpoints or {}).get("subsets") or []:
        for item in subset.get("ports") or []:
            if item.get("name", "") == port.get("name", "") and item.get("protocol", "TCP") == "TCP":
                targets |= {(entry["ip"], int(item["port"])) for entry in subset.get("addresses") or []}
    return tuple(sorted(targets))
