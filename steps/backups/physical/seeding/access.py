"""Decides which addresses may clone a backup from a restore's donor.

The donor's password is not sufficient, because the operator's sidecar prints it in its log (initdb.py, 9.1.0-2.2.2).
"""

import os
from ipaddress import ip_network

from steps.backups.physical.donor import Networks
from steps.clients.kube.api import Object
from steps.clients.kube.pods import has_ended
from steps.core.documents import lookup
from steps.core.errors import BadParameters

SETTING, VARIABLE = "clone-networks", "TIPHYS_CLONE_NETWORKS"


def configured_networks() -> Networks:
    """Return the additional networks that may clone a backup, from the `clone-networks` setting.

    The setting is needed if a service mesh or NAT changes the source address of the recipient's connections.
    """
    try:
        return [ip_network(item, strict=False) for item in os.environ.get(VARIABLE, "").replace(",", " ").split()]
    except ValueError as error:
        raise BadParameters(
            f"The setting {SETTING} is invalid: {error}. Use addresses or networks such as 10.0.0.0/24, separated by "
            "commas."
        ) from error


def allowed_networks(pod: Object | None, *others: Object) -> Networks:
    """Return the networks that may clone the backup: the recipient pods' current addresses, plus `clone-networks`."""
    statuses = [lookup(each, "status") or {} for each in (pod, *others) if each and not has_ended(each)]
    addresses = [status.get("podIP") for status in statuses]
    addresses += [each["ip"] for status in statuses for each in status.get("podIPs") or ()]
    own = {ip_network(address) for address in addresses if address}
    if any(network.is_loopback for network in own):
        # When Tiphys runs locally, each server listens on a separate loopback address but connects from 127.0.0.1.
        own.add(ip_network("127.0.0.1"))
    return [*own, *configured_networks()]
