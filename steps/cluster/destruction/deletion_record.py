"""The state in which `delete-cluster` has found a cluster just before it deleted the InnoDBCluster.

The volumes can be deleted only after the servers have stopped, when that state can no longer be read. The record is
therefore kept on the claims. It ends as soon as a cluster lives on them again.
"""

import json
from collections.abc import Collection
from dataclasses import asdict, dataclass

from steps.clients.kube.metadata import Meta
from steps.cluster.model.client import CLUSTER_LABEL, Kube
from steps.cluster.model.handle import ClusterHandle
from steps.core.log import log

LABEL = "tiphys.dev/deleting"
"""Label on the claims, with the UID of the InnoDBCluster that was deleted."""
ANNOTATION = "tiphys.dev/deletion"
_CLAIMS = "persistentvolumeclaims"


@dataclass(frozen=True, kw_only=True)
class DeletionRecord:
    """A cluster at the moment of its deletion.

    Attributes:
        uid: UID of the InnoDBCluster.
        backup: The last backup, or an empty string if none was taken.
        gtids: All transactions of the read-only servers, if there is a last backup.
    """

    uid: str
    was_temporary: bool
    backup: str = ""
    gtids: str = ""


def write_record(kube: Kube, claims: Collection[Meta], record: DeletionRecord) -> None:
    metadata = {"labels": {LABEL: record.uid}, "annotations": {ANNOTATION: json.dumps(asdict(record))}}
    for claim in claims:
        kube.patch(_CLAIMS, claim.name, {"metadata": metadata})


def recorded_claims(cluster: ClusterHandle) -> list[Meta]:
    return list(map(Meta, cluster.kube.all(_CLAIMS, f"{LABEL},{CLUSTER_LABEL}={cluster}")))


def read_record(cluster: ClusterHandle) -> DeletionRecord | None:
    """Return the record that all recorded claims share. Return None, which proves nothing, if one is unreadable."""
    records = set(map(_parse, recorded_claims(cluster)))
    return records.pop() if len(records) == 1 else None


def _parse(claim: Meta) -> DeletionRecord | None:
    try:
        values = json.loads(claim.annotations.get(ANNOTATION, ""))
    except ValueError:
        return None
    match values:
        case {"uid": str(uid), "was_temporary": bool(was_temporary), "backup": str(backup), "gtids": str(gtids)}:
            return DeletionRecord(uid=uid, was_temporary=was_temporary, backup=backup, gtids=gtids)
    return None


def clusters_with_records(kube: Kube) -> set[str]:
    return {Meta(claim).labels[CLUSTER_LABEL] for claim in kube.all(_CLAIMS, f"{LABEL},{CLUSTER_LABEL}")}


def withdraw_record(cluster: ClusterHandle) -> None:
    """Remove the record from the claims of a cluster that lives on them."""
    for claim in recorded_claims(cluster):
        cluster.kube.patch(
            _CLAIMS, claim.name, {"metadata": {"labels": {LABEL: None}, "annotations": {ANNOTATION: None}}}
        )
        log("deletion-withdrawn", cluster=cluster.name, claim=claim.name)
