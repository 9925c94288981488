"""Tests of detecting volume claims that an earlier cluster of the same name left behind."""

from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster
from steps.cluster.operations.creation.old_volumes import describe_old_data, leftover_claims, unused_claims

USUAL = ClusterRequest(3, 2)


def test_claims_of_an_earlier_cluster_are_reported(kube: Kube) -> None:
    spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    claim = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "spec": {**spec, "volumeName": "bound"}}
    assert leftover_claims(ClusterHandle(kube, "demo"), 3) == []
    for name in ("datadir-demo-0", "datadir-demo-1", "datadir-demo-7", "datadir-demo-x-2", "uploads"):
        kube.create("persistentvolumeclaims", {**claim, "metadata": {"name": name}})
    assert leftover_claims(ClusterHandle(kube, "demo"), 3) == ["datadir-demo-0", "datadir-demo-1"], (
        "only claims that the new pods would use"
    )
    assert unused_claims(ClusterHandle(kube, "demo"), 1) == ["datadir-demo-1", "datadir-demo-7"]
    warning = describe_old_data("demo", leftover_claims(ClusterHandle(kube, "demo"), 3))
    assert "an earlier cluster with this name (PVC datadir-demo-0, datadir-demo-1)" in warning
    kube.create("innodbclusters", new_cluster("demo", USUAL))
    assert leftover_claims(ClusterHandle(kube, "demo"), 3) == [], "the claims of an existing cluster are not leftovers"
