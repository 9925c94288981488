"""Checks that the namespace's ResourceQuotas have room for the servers' new requests and limits."""

from collections.abc import Sequence

from steps.clients.kube.api import Object
from steps.clients.kube.errors import NotFound
from steps.clients.kube.quantities import amount
from steps.cluster.model.client import Kube
from steps.cluster.model.operator.resources import Resources
from steps.cluster.model.spec.amounts import FIELDS
from steps.cluster.model.spec.quota import counts_all_servers, exceeded_quotas
from steps.core.documents import lookup


def read_quotas(kube: Kube) -> list[Object]:
    """Return the quotas that count every server pod. A quota with a narrower scope is left out."""
    try:
        quotas = kube.all("resourcequotas")
    except NotFound:
        return []  # The local platform has no quotas.
    return list(filter(counts_all_servers, quotas))


def quota_refusals(quotas: Sequence[Object], servers: int, old: Resources, new: Resources) -> list[str]:
    """Return a refusal for each quota that would reject a pod if the servers' resources changed from `old` to `new`."""
    added = {}
    for kind, name in FIELDS:
        increase = amount(lookup(new, kind, name) or lookup(old, kind, name)) - amount(lookup(old, kind, name))
        # If the servers shrink, the first new pod is the one that a quota is most likely to reject.
        added[f"{kind}.{name}"] = max(increase, increase * servers)
    return exceeded_quotas(quotas, added)
