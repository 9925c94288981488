"""The transactions that a server had when `scale-cluster` removed it, which its volume cannot be asked for later."""

import json
from dataclasses import dataclass

from steps.clients.kube.metadata import Meta
from steps.clients.mysql.gtid import GtidSet
from steps.cluster.model.client import CLUSTERS
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec.innodbcluster import pod_name


@dataclass(frozen=True)
class RemovalRecord:
    claim_uid: str
    gtids: GtidSet


def write_removal(cluster: ClusterHandle, pod_or_claim: str, record: RemovalRecord | None) -> None:
    """Store the record of a server on the InnoDBCluster. None removes it."""
    text = json.dumps({"claim": record.claim_uid, "gtids": str(record.gtids)}) if record else None
    cluster.kube.annotate(CLUSTERS, cluster.name, {_annotation(pod_or_claim): text})


def removed_gtids(cluster: Cluster, claim: Meta) -> GtidSet | None:
    """Return the transactions on a removed server's claim, or None if they are unknown."""
    try:
        match json.loads(cluster.annotations.get(_annotation(claim.name), "")):
            case {"claim": claim.uid, "gtids": str(gtids)}:
                return GtidSet.parse(gtids)
    except ValueError:
        return None
    return None


def returned_servers(cluster: Cluster) -> list[str]:
    """Return the pods that have a record although the cluster uses them again."""
    pods = (pod_name(cluster.name, ordinal) for ordinal in range(cluster.server_count))
    return [pod for pod in pods if _annotation(pod) in cluster.annotations]


def _annotation(pod_or_claim: str) -> str:
    return f"tiphys.dev/removed-{pod_or_claim.rpartition('-')[2]}"
