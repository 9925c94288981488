"""The places where the operator keeps the size of the servers' data volumes: the spec, the template and the claims."""

import re

from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.clients.kube.quantities import amount
from steps.cluster.model.client import CLUSTER_LABEL
from steps.cluster.model.operator.names import data_claim
from steps.cluster.model.resource import Cluster
from steps.core.documents import lookup

DATA_DIRECTORY = "/var/lib/mysql"
_SPEC_FIELD = "datadirVolumeClaimTemplate"
_OPERATOR_DEFAULT = "2Gi"

_IN_USE = "kubernetes.io/pvc-protection"


def requested_size(claim_spec: Object) -> str:
    """Return the size in the spec of a claim or claim template, or an empty string if it has none."""
    return str(((claim_spec.get("resources") or {}).get("requests") or {}).get("storage") or "")


def size_request(size: str) -> Object:
    """Return a merge patch that sets the size in the spec of a claim or claim template."""
    return {"resources": {"requests": {"storage": size}}}


def size_in_spec(cluster: Cluster) -> str:
    """Return the size in an InnoDBCluster's spec, or an empty string. The operator reads it only at creation."""
    return requested_size(cluster.spec.get(_SPEC_FIELD) or {})


def class_in_spec(cluster: Cluster) -> str:
    """Return the storage class in an InnoDBCluster's spec, or an empty string if it names none."""
    return str(lookup(cluster.spec, _SPEC_FIELD, "storageClassName") or "")


def working_classes(claims: list[Object]) -> list[str]:
    """Return the storage classes of the claims that have a volume."""
    classes = {lookup(claim, "spec", "storageClassName") for claim in claims if lookup(claim, "spec", "volumeName")}
    return sorted(filter(None, classes))


def is_claim_of(claim: Object, cluster: str) -> bool:
    """Return whether a cluster's StatefulSet has created a claim. Claims have no owner, but they get its labels."""
    return bool(lookup(claim, "metadata", "labels", CLUSTER_LABEL) == cluster)


def spec_with_size(size: str) -> Object:
    """Return a merge patch that sets the size in an InnoDBCluster's spec."""
    return {_SPEC_FIELD: size_request(size)}


def claim_template(stateful_set: Object) -> Object:
    """Return the spec of the data volumes' claim template, which is the first one in the servers' StatefulSet."""
    spec: Object = stateful_set["spec"]["volumeClaimTemplates"][0]["spec"]
    return spec


def claim_ordinal(cluster: str, claim: str) -> int | None:
    """Return the ordinal of the server that a claim was created for, or None if it belongs to no group member."""
    match = re.fullmatch(re.escape(data_claim(f"{cluster}-")) + "([0-9]+)", claim)
    return int(match[1]) if match else None


def grown_size(cluster: Cluster, claims: list[Object]) -> str:
    """Return the size of the members' largest claim if it exceeds that in the spec, or else an empty string.

    A request that was never fulfilled does not count. Neither does capacity beyond it, because providers round up.
    """
    sizes = []
    for claim in claims:
        if claim_ordinal(cluster.name, name_of(claim)) in range(cluster.server_count):
            requested = requested_size(claim["spec"])
            capacity = str(lookup(claim, "status", "capacity", "storage") or requested)
            sizes.append(min(requested, capacity, key=amount))
    largest = max(sizes, key=amount, default="")
    return largest if amount(largest) > amount(size_in_spec(cluster) or _OPERATOR_DEFAULT) else ""


def why_not_gone(claim: Meta) -> str:
    """Describe a claim that is deleted, but still exists."""
    if others := [name for name in claim.finalizers if name != _IN_USE]:
        return f"the finalizer {', '.join(others)} holds PVC {claim.name}"
    return f"a pod still uses PVC {claim.name}"
