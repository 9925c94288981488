"""Reads and expands the PersistentVolumeClaims of a cluster's servers."""

from collections.abc import Collection
from dataclasses import dataclass

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Forbidden, Invalid
from steps.clients.kube.pods import is_terminating, name_of
from steps.cluster.model.client import Kube
from steps.cluster.model.operator.data_volumes import claim_ordinal, is_claim_of, requested_size, size_request
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec.innodbcluster import pod_name
from steps.core.errors import Refused
from steps.runbooks.resize_storage.sizes import bytes_of

NO_EXPANSION = "must support resize"
"""Part of the message with which Kubernetes rejects a larger request if the storage class cannot expand volumes."""


@dataclass(frozen=True)
class Claim:
    """The claim of one server.

    Attributes:
        pod: Name of the server's pod, which may not exist.
        in_use: False if the server was removed by scaling down.
        capacity: Size of the volume, or empty if the claim is not bound.
        conditions: The message of each condition that is true, by type.
    """

    name: str
    pod: str
    in_use: bool
    requested: str
    capacity: str
    conditions: dict[str, str]

    @property
    def awaits_mount(self) -> bool:
        """Whether the volume has grown but its file system has not. Some drivers grow it only when a pod starts."""
        # After an error on the node, a new pod would repeat the expansion, and could not mount the volume.
        return "FileSystemResizePending" in self.conditions and "NodeResizeError" not in self.conditions

    def holds(self, size: str) -> bool:
        """Return whether the volume has at least this size."""
        return bytes_of(self.capacity) >= bytes_of(size)


def read_claims(kube: Kube, cluster: Cluster) -> list[Claim]:
    """Return the claims of current and former servers, except for those that are being deleted."""
    claims = []
    for item in kube.all("persistentvolumeclaims"):
        ordinal = claim_ordinal(cluster.name, name_of(item))
        if ordinal is None or is_terminating(item):
            continue
        in_use = ordinal < cluster.server_count
        # An earlier workload with the same name can have left unused claims too.
        if in_use or is_claim_of(item, cluster.name):
            claims.append(_claim(item, pod_name(cluster.name, ordinal), in_use=in_use))
    return claims


def _claim(item: Object, pod: str, *, in_use: bool) -> Claim:
    status = item.get("status") or {}
    conditions = [each for each in status.get("conditions") or [] if each.get("status") == "True"]
    return Claim(
        name=name_of(item),
        pod=pod,
        in_use=in_use,
        requested=requested_size(item["spec"]),
        capacity=str((status.get("capacity") or {}).get("storage") or ""),
        conditions={each["type"]: each.get("message") or "" for each in conditions},
    )


def resize_warnings(kube: Kube, claims: Collection[str]) -> list[str]:
    """Return the claims' warning events. Only these say that a driver cannot expand an attached volume."""
    events = kube.all("events", "", "involvedObject.kind=PersistentVolumeClaim,type=Warning")
    return sorted({str(each.get("message")) for each in events if each["involvedObject"]["name"] in claims})


def request_size(kube: Kube, claim: Claim, size: str, *, dry_run: bool = False) -> str:
    """Set a claim's request. Return why the claim cannot be expanded, or an empty string if the request was accepted.

    A namespace installation cannot read StorageClasses, so the answer comes from the API server's admission checks.

    Raises:
        Refused: The request was rejected for another reason, such as a quota.
    """
    if not claim.capacity and bytes_of(claim.requested) != bytes_of(size):
        return "it is not bound to a volume"
    try:
        kube.patch("persistentvolumeclaims", claim.name, {"spec": size_request(size)}, dry_run=dry_run)
    except (Forbidden, Invalid) as error:
        if NO_EXPANSION in str(error):
            return "its storage class does not allow expansion"
        raise Refused(f"Kubernetes rejects {size} for the claim {claim.name} ({error.reason or error})") from error
    return ""
