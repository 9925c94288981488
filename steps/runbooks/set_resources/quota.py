"""Checks that the namespace's ResourceQuotas have room for the servers' new requests and limits."""

from __future__ import annotations

from collections.abc import Sequence

from steps.clients.kube.api import Object
from steps.clients.kube.errors import NotFound
from steps.clients.kube.pods import name_of
from steps.clients.kube.quantities import amount
from steps.cluster.client import Kube
from steps.cluster.operator.resources import Resources
from steps.core.documents import lookup
from steps.runbooks.set_resources.sizes import FIELDS, format_amount


def read_quotas(kube: Kube) -> list[Object]:
    """Return the quotas that count every server pod. A quota with a narrower scope is left out."""
    try:
        quotas = kube.all("resourcequotas")
    except NotFound:
        return []  # The local platform has no quotas.
    return [
        quota
        for quota in quotas
        if set(lookup(quota, "spec", "scopes") or ()) <= {"NotTerminating", "NotBestEffort"}
        and not lookup(quota, "spec", "scopeSelector")
    ]


def quota_refusals(quotas: Sequence[Object], servers: int, old: Resources, new: Resources) -> list[str]:
    """Return a refusal for each quota that would reject a pod if the servers' resources changed from `old` to `new`."""
    reasons = []
    for quota in quotas:
        for key, hard in (lookup(quota, "spec", "hard") or {}).items():
            kind, _, name = (key if "." in key else f"requests.{key}").partition(".")
            if (kind, name) not in FIELDS:
                continue
            increase = amount(lookup(new, kind, name) or lookup(old, kind, name)) - amount(lookup(old, kind, name))
            used = amount(lookup(quota, "status", "used", key))
            # If the servers shrink, the first new pod is the one that a quota is most likely to reject.
            needed = used + max(increase, increase * servers)
            if needed > amount(hard):
                reasons.append(
                    f"ResourceQuota {name_of(quota)} allows {hard} of {key}, but the namespace would need "
                    f"{format_amount(name, needed)}: raise the quota or request less"
                )
    return reasons
