"""Compares what a backup needs with the resources that it has."""

from steps.backups.dumping.memory import MEMORY_MIB, MIB, USABLE_SHARE, memory_for
from steps.backups.physical.monitor import REDO_BYTES, REDO_SHARE
from steps.clients.kube.quantities import amount, format_size
from steps.clients.mysql.connection import Credentials
from steps.cluster.health.storage import resize_advice
from steps.cluster.model.client import Kube
from steps.cluster.model.operator.data_volumes import size_in_spec
from steps.cluster.model.resource import Cluster
from steps.cluster.state.facts.read_servers import read_servers
from steps.cluster.state.topology import Topology
from steps.core.advice import offer
from steps.core.documents import lookup
from steps.core.log import log
from steps.core.own_pod import own_pod


def default_memory(kube: Kube, parallel: int) -> int:
    """Return the memory in MiB for `parallel` connections, or less if the limit of the step's pod requires that."""
    needed = memory_for(parallel)
    pod = own_pod()
    if needed == MEMORY_MIB or pod is None:
        return needed
    main = next(each for each in kube.get("pods", pod.name)["spec"]["containers"] if each["name"] == "main")
    limit = int(amount(lookup(main, "resources", "limits", "memory")))
    usable = max(MEMORY_MIB, int(limit * USABLE_SHARE) // MIB)
    return min(needed, usable) if limit else needed


def warn_of_redo(cluster: Cluster, topology: Topology, credentials: Credentials) -> None:
    """Warn if the volume size in the spec leaves a member no room for the redo that a physical backup may keep."""
    size = int(amount(size_in_spec(cluster)))
    for server in read_servers({member.pod: member.address for member in topology.members}, credentials, 5):
        allowed = max(REDO_BYTES, int(REDO_SHARE * server.data_bytes))
        redo = min(allowed, server.data_bytes)  # The copy of a small server ends long before it reaches the limit.
        needed = (server.stored_bytes or 0) + redo
        if 0 < size < needed:
            reason = f"The backup may add {format_size(redo)} of redo, which can fill the volume of {server.pod}."
            log("warning-given", message=reason)
            offer(resize_advice(cluster.name, reason, needed, size))
            return
