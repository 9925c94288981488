"""Tests of detecting the operator's version and refusing upgrades that this version does not support."""

from typing import Any

import pytest

from steps.clients.kube.errors import Forbidden
from steps.clients.mysql.version import Version
from steps.cluster.model.operator.version import finding, read_operator
from steps.cluster.model.resource import Cluster
from tests.help.workflows.roles import may

CLUSTER = Cluster(
    {"metadata": {"name": "demo", "annotations": {"mysql.oracle.com/mysql-operator-version": "9.1.0-2.2.2"}}}
)
REGISTRY = "container-registry.oracle.com:443/mysql/community-operator"


class Operators:
    """A fake API server that lists the operator's Deployments or forbids the request."""

    def __init__(self, *images: str, forbidden: bool = False, recorded: str = "") -> None:
        self.images, self.forbidden, self.recorded = images, forbidden, recorded

    def find(self, resource: str, name: str) -> dict[str, Any]:
        return {"metadata": {"name": name}, "data": {"operator-version": self.recorded}}

    def everywhere(self, resource: str, fields: str = "") -> list[dict[str, Any]]:
        assert (resource, fields) == ("deployments", "metadata.name=mysql-operator")
        if self.forbidden:
            raise Forbidden("Not allowed (403): list deployments")
        return [
            {
                "metadata": {"name": "mysql-operator", "namespace": f"place-{number}"},
                "spec": {"template": {"spec": {"containers": [{"name": "mysql-operator", "image": image}]}}},
            }
            for number, image in enumerate(self.images)
        ]


def pod(name: str, image: str, created_at: str) -> dict[str, Any]:
    containers = [{"name": "mysql", "image": "x/community-server:9.7.4"}, {"name": "sidecar", "image": image}]
    return {"metadata": {"name": name, "creationTimestamp": created_at}, "spec": {"containers": containers}}


PODS = [
    pod("demo-0", f"{REGISTRY}:9.6.0-2.2.7-aarch64", "2026-03-01T00:00:00Z"),
    pod("demo-1", f"{REGISTRY}:9.2.0-2.2.3", "2026-01-01T00:00:00Z"),
]


@pytest.mark.parametrize(
    ("operators", "servers", "tag", "source"),
    [
        (Operators(f"{REGISTRY}:9.7.0-2.2.8@sha256:abc"), PODS, "9.7.0-2.2.8", "Deployment in namespace place-0"),
        (Operators(f"{REGISTRY}:9.5.0-2.2.6", f"{REGISTRY}:9.7.0-2.2.8"), [], "9.7.0-2.2.8", "namespace place-1"),
        (Operators(forbidden=True), PODS, "9.6.0-2.2.7", "sidecar of demo-0"),
        (Operators(), PODS, "9.6.0-2.2.7", "sidecar of demo-0"),
        # The Deployment has another name.
        (Operators(recorded="26.10.0-2.3.2"), PODS, "26.10.0-2.3.2", "tiphys-settings"),
        (Operators(recorded="9.3.0-2.2.4"), PODS, "9.6.0-2.2.7", "sidecar of demo-0"),
        (Operators(f"{REGISTRY}:26.10.0.1-2.3.2"), [], "26.10.0.1-2.3.2", "Deployment"),
        # A custom tag, or a tag with only the MySQL version, does not identify the operator.
        (Operators("mirror/operator:stable"), [pod("demo-0", "x/operator:9.7.4", "")], "9.1.0-2.2.2", "annotation"),
    ],
)
def test_most_reliable_readable_source_is_used(operators: Any, servers: Any, tag: str, source: str) -> None:
    found = read_operator(operators, CLUSTER, servers)
    assert found is not None and found.tag == tag and source in found.source


def test_service_account_may_list_only_the_operator_deployment() -> None:
    everywhere = "/apis/apps/v1/deployments"
    assert may("tiphys-upgrades", "GET", f"{everywhere}?limit=250&fieldSelector=metadata.name%3Dmysql-operator")
    assert not may("tiphys-upgrades", "GET", f"{everywhere}?fieldSelector=metadata.name%3Dother")


def test_unknown_operator_version_gives_no_finding() -> None:
    kube: Any = Operators(forbidden=True)
    assert read_operator(kube, Cluster({"metadata": {"name": "demo"}}), []) is None
    assert finding(None, Version(99, 0, 0)) == []


def test_only_a_newer_version_is_refused_and_uncertainty_is_mentioned() -> None:
    kube: Any = Operators(f"{REGISTRY}:9.7.0-2.2.8")
    sure, guessed = read_operator(kube, CLUSTER, []), read_operator(Operators(), CLUSTER, [])  # type: ignore[arg-type]
    assert finding(sure, Version(9, 7, 0)) == []
    (refusal_finding,) = finding(sure, Version(9, 7, 1))
    assert (
        refusal_finding.stops
        and "only up to 9.7.0; upgrade the operator" in str(refusal_finding)
        and "since" not in str(refusal_finding)
    )
    (refusal_finding,) = finding(guessed, Version(9, 7, 0))
    assert "accept=operator if it has been upgraded since" in str(refusal_finding)
