"""Tests that the conditions, sidecars and ports of other Kubernetes distributions are not taken for faults."""

from datetime import UTC, datetime
from types import SimpleNamespace

import pytest
import yaml

from steps.clients.kube.lost_nodes import is_on_lost_node
from steps.clients.kube.pods import conditions, why_not_ready
from steps.clients.kube.scheduling import is_bad_condition
from steps.cluster.model.operator.server_container import crash_count
from steps.cluster.operations.repair.pods import judge_pod
from steps.runbooks.switch_primary.nodes import node_problem
from tests.help import PROJECT
from tiphys.install.upstream import parsed

NODES = {
    # docs.aws.amazon.com/eks/latest/userguide/node-health.html
    "eks": ("v1.33.1-eks-595af52", {"KernelReady": "True", "NetworkingReady": "True", "StorageReady": "True"}),
    # github.com/google/kf/pull/1106
    "gke": ("v1.33.1-gke.1584000", {"SysctlChanged": "True", "KernelDeadlock": "False"}),
    # learn.microsoft.com/azure/aks/node-problem-detector
    "aks": ("v1.33.1", {"VMEventScheduled": "True", "FilesystemCorruptionProblem": "False"}),
    "openshift": ("v1.33.1+4fd4b2c", {"MemoryPressure": "False"}),
    # github.com/rancher/rancher/issues/43696
    "k3s": ("v1.33.1+k3s1", {"EtcdIsVoter": "True"}),
}
GATE = "mysql.oracle.com/ready"


def listed(conditions):
    return [{"type": kind, "status": status} for kind, status in conditions.items()]


def server_pod(**conditions):
    """Return a pod whose first container is a sidecar that has crashed before, with a condition that is not a gate."""
    running = {"ready": True, "state": {"running": {"startedAt": "2026-01-01T00:00:00Z"}}}
    sidecar = {"name": "istio-proxy", "restartCount": 7, "lastState": {"terminated": {"exitCode": 1}}, **running}
    usual = {"Ready": "True", "ContainersReady": "True", GATE: "True", "DisruptionTarget": "False"}
    return {
        "metadata": {"name": "shop-0", "uid": "1", "annotations": {"openshift.io/scc": "restricted-v2"}},
        "spec": {"nodeName": "n1", "readinessGates": [{"conditionType": GATE}]},
        "status": {
            "conditions": listed(usual | conditions),
            "containerStatuses": [sidecar, {"name": "mysql", **running}],
        },
    }


@pytest.mark.parametrize("name", NODES)
def test_healthy_node_has_no_problem(name):
    version, conditions = NODES[name]
    node = {"status": {"conditions": listed({"Ready": "True", **conditions})}}
    assert not node_problem(SimpleNamespace(get=lambda *_: node), "n1")
    assert not any(is_bad_condition(*each) for each in conditions.items())
    assert parsed(version) == (1, 33, 1)


def test_sidecar_is_not_taken_for_the_server():
    pod = server_pod()
    assert not why_not_ready(pod) and not crash_count(pod) and not is_on_lost_node(pod)
    assert not judge_pod(pod, {"n1": ""}, datetime.now(UTC)).stopped


def test_lost_node_is_recognized_beside_an_unknown_condition():
    assert is_on_lost_node(server_pod(Ready="False"))
    outside_group = server_pod(Ready="False", **{GATE: "False"})
    conditions(outside_group)["Ready"]["reason"] = "ReadinessGatesNotReady"
    assert not is_on_lost_node(outside_group)


def test_policies_that_allow_dns_also_allow_the_port_of_openshift():
    files = (PROJECT / "manifests").rglob("policies.yaml")
    policies = [each for file in files for each in yaml.safe_load_all(file.read_text())]
    rules = [rule.get("ports", []) for each in policies for rule in each["spec"].get("egress", [])]
    dns = [(ports, each) for ports in rules for each in ports if each["port"] == 53]
    assert dns and all(each | {"port": 5353} in ports for ports, each in dns)
