"""deploy-cluster fails at once, with the reason and advice, if the operator rejects the InnoDBCluster."""

import threading
from typing import Any

import pytest

from steps.cluster.model.client import Kube
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster, root_secret
from steps.core.errors import BadParameters
from steps.runbooks.deploy_cluster.step import deploy_cluster
from tests.help.server_fixtures import own_kube as own_kube  # Imported as a pytest fixture.
from tests.help.waiting import eventually

REJECTION = "version 99.0.0 must be between 8.0.27 and 9.1.0"
"""The message with which Oracle's operator rejects an unsupported version."""


def refuse(kube: Kube, cluster: dict[str, Any], *, event: bool = True) -> None:
    """Reject the cluster as the operator does for an unsupported version: set the status, then create an event."""
    name = str(cluster["metadata"]["name"])
    about = {"apiVersion": cluster["apiVersion"], "kind": "InnoDBCluster", "name": name, "namespace": "tiphys"}
    status = {"status": "INVALID", "onlineInstances": 0, "lastProbeTime": "2026-12-18T04:42:38Z"}
    path = kube.path("innodbclusters", name, "status")
    kube._call("PATCH", path, "x", body={"status": {"cluster": status}}, content_type="application/merge-patch+json")
    if event:
        details = {"reason": "InvalidArgument", "type": "Error", "message": REJECTION}
        about["uid"] = cluster["metadata"]["uid"]
        kube.create("events", {"metadata": {"generateName": f"{name}-"}, "involvedObject": about, **details})


def refused_before(kube: Kube, name: str, **more: bool) -> None:
    kube.create("secrets", root_secret(name, "p"))
    refuse(kube, kube.create("innodbclusters", new_cluster(name, ClusterRequest(1, 1, version="99.0.0"))), **more)


def deploy(name: str, **more: Any) -> None:
    given = {"version": None, "mycnf": None, "storage": "5Gi", "timeout_seconds": 120, "servers": 1, "routers": 1}
    kept = dict.fromkeys(("environment", "drills", "backups"), "keep")
    deploy_cluster.call(namespace="tiphys", cluster=name, **{**given, **kept, **more})


def test_rejection_fails_with_the_operators_message_and_advice(kube: Kube) -> None:
    def operator() -> None:
        refuse(kube, eventually(lambda: kube.find("innodbclusters", "bad"), "the InnoDBCluster"))

    threading.Thread(target=operator).start()
    with pytest.raises(BadParameters) as caught:
        deploy("bad", version="99.0.0")
    message = str(caught.value)
    assert REJECTION in message and "a different version" in message and "upgrade the operator" in message
    assert "kubectl delete innodbcluster bad -n tiphys" in message


@pytest.mark.parametrize("version", [None, "99.0.0", "9.1.0"])
def test_earlier_rejection_is_reported_for_any_requested_version(kube: Kube, version: str | None) -> None:
    refused_before(kube, "bad")
    with pytest.raises(BadParameters, match=REJECTION):
        deploy("bad", version=version)


@pytest.mark.usefixtures("fast_clock")
def test_rejection_without_an_event_suggests_kubectl_describe(kube: Kube) -> None:
    refused_before(kube, "bad", event=False)
    with pytest.raises(BadParameters, match="kubectl describe innodbcluster bad -n tiphys"):
        deploy("bad")
