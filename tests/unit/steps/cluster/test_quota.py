"""Tests of the resources that new InnoDBClusters get under a ResourceQuota."""

from typing import Any

import pytest

from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster
from steps.cluster.model.spec.quota import add_resources, required_resources

ALL = {"requests.cpu", "requests.memory", "limits.cpu", "limits.memory"}


def resources(pod: dict[str, Any]) -> dict[str, Any]:
    return {each["name"]: each["resources"] for each in (*pod.get("initContainers", ()), *pod["containers"])}


@pytest.mark.parametrize(
    ("hard", "rule", "expected"),
    [
        (["pods", "requests.storage", "count/jobs.batch"], {}, set()),
        (["cpu", "limits.memory"], {}, {"requests.cpu", "limits.memory"}),
        (
            ALL,
            {"type": "Container", "defaultRequest": {"cpu": 1, "memory": 1}, "default": {"memory": 1}},
            {"limits.cpu"},
        ),
        (ALL, {"type": "Pod", "max": {"cpu": 1}}, ALL),
    ],
)
def test_only_values_without_a_default_are_required(hard: list[str], rule: dict[str, Any], expected: set[str]) -> None:
    quota = {"spec": {"hard": dict.fromkeys(hard, "9")}}
    assert required_resources([quota], [{"spec": {"limits": [rule]}}]) == expected


def test_every_container_of_the_operator_gets_resources_and_the_buffer_pool_fits() -> None:
    spec = new_cluster("demo", ClusterRequest(3, 2, mycnf="innodb-buffer-pool-size=8G"))["spec"]
    add_resources(spec, ALL)
    found = resources(spec["podSpec"]) | resources(spec["router"]["podSpec"])
    assert list(found) == ["fixdatadir", "initconf", "initmysql", "sidecar", "mysql", "router"]
    assert all({f"{kind}.{name}" for kind in each for name in each[kind]} == ALL for each in found.values())
    assert (found["mysql"]["requests"]["memory"], found["mysql"]["limits"]["memory"]) == ("8704Mi", "12288Mi")
    assert "affinity" in spec["podSpec"]


def test_own_values_are_kept_and_only_existing_containers_are_named() -> None:
    mysql = {"name": "mysql", "resources": {"requests": {"cpu": "6500m"}, "limits": {"memory": "1Gi"}}}
    spec: dict[str, Any] = {
        "podSpec": {"containers": [mysql, {"name": "agent", "image": "agent"}]},
        "datadirPermissions": {"setRightsUsingInitContainer": False},
        "metrics": {"enable": True},
        "logs": {"error": {"collect": True}, "collector": {"containerName": "fluentd"}},
    }
    add_resources(spec, ALL)
    found = resources(spec["podSpec"])
    assert set(found) == {"initconf", "initmysql", "mysql", "agent", "sidecar", "metrics", "fluentd"}
    assert found["mysql"] == {"requests": {"cpu": "6500m"}, "limits": {"memory": "1Gi", "cpu": "6500m"}}


def test_quota_on_requests_adds_no_limits() -> None:
    spec: dict[str, Any] = {}
    add_resources(spec, {"requests.memory"})
    assert resources(spec["podSpec"])["mysql"] == {"requests": {"memory": "640Mi"}}
