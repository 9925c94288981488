"""Tests of detecting volume claims that an earlier cluster of the same name left behind."""

import pytest

from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster
from steps.cluster.operations.creation.old_volumes import _OldVolumes, describe_old_data, leftover_claims, unused_claims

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


@pytest.mark.parametrize(
    ("group", "logins", "is_earlier"),
    [
        ([], {"demo-0": True, "demo-1": False}, False),
        (["demo-0"], {"demo-0": True, "demo-1": False}, False),
        (["demo-0"], {"demo-1": False}, False),
        (["demo-0", "demo-1"], {"demo-0": False, "demo-1": False}, True),
        # The sidecar has given the operator an account on the writable primary. Pod 0 would be cloned over it.
        (["demo-1"], {"demo-0": False, "demo-1": True}, True),
    ],
)
def test_only_a_group_on_the_first_pod_can_be_the_operators(group, logins, is_earlier):
    survey = _OldVolumes(servers={}, logins=logins, gtids={}, group=group)
    assert survey.has_earlier_group("demo-0") is is_earlier
