"""Compares what a backup needs with the resources that it has."""

from __future__ import annotations

from steps.backups.dumping.memory import MEMORY_MIB, MIB, USABLE_SHARE, memory_for
from steps.clients.kube.quantities import amount
from steps.cluster.model.client import Kube
from steps.core.documents import lookup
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
