"""Tests of the rule that recognizes a lost node from its pods."""

from datetime import UTC, datetime

import pytest

from steps.clients.kube.lost_nodes import silent_nodes
from steps.cluster.operations.repair.plan import Outsider, RepairPlan
from steps.cluster.operations.repair.state import Survey
from steps.cluster.state.facts.outage import why_absent
from steps.orchestration.diagnosis.group import outsider_advice
from steps.orchestration.diagnosis.resources import Resources
from tests.help.cluster.step_pods import ago, pod_on, running_status

STARTING = {"phase": "Pending", "startTime": ago(9000)}


def pod(status, deleted=None):
    result = pod_on("n3", "shop-2", status)
    result["spec"]["readinessGates"] = [{"conditionType": "mysql.oracle.com/ready"}]
    if deleted is not None:
        result["metadata"]["deletionTimestamp"] = ago(deleted)
    return result


def bound(seconds):
    scheduled = {"type": "PodScheduled", "status": "True", "lastTransitionTime": ago(seconds)}
    return {"phase": "Pending", "conditions": [scheduled]}


CASES = {
    "ready": (False, lambda: [pod(running_status())]),
    "marked by the node controller": (True, lambda: [pod(running_status(5))]),
    "marked by the kubelet": (False, lambda: [pod(running_status(500, "ReadinessGatesNotReady"))]),
    "marked beside a ready pod": (False, lambda: [pod(running_status(500)), pod(running_status())]),
    "marked, but ended": (False, lambda: [pod(running_status(500) | {"phase": "Succeeded"})]),
    "just scheduled": (False, lambda: [pod(bound(5))]),
    "never accepted": (True, lambda: [pod(bound(70))]),
    "pulling its image": (False, lambda: [pod(STARTING)]),
    "being deleted": (False, lambda: [pod(STARTING, deleted=5)]),
    "outlives its deletion": (True, lambda: [pod(STARTING, deleted=70)]),
}


@pytest.mark.parametrize("case", CASES)
def test_node_is_silent_only_if_its_kubelet_does_not_report(case):
    is_silent, pods = CASES[case]
    assert ("n3" in silent_nodes(pods(), datetime.now(UTC))) == is_silent


def test_terminating_server_with_a_closed_gate_gets_advice_about_its_node():
    reason = why_absent(pod(running_status(400), deleted=0), datetime.now(UTC), cause="", denies_login=False)
    assert reason == "shop-2 is on the node n3, which is unreachable"
    resources = Resources(absent={"shop-2": reason}, lost_nodes={"shop-2": "n3"})
    plan = RepairPlan(situation="", outsiders=(Outsider(pod="shop-2", reason="no response"),))
    [advice] = outsider_advice(Survey(cluster="shop", pods={}, servers={}), plan, resources, "team")
    assert "Bring back the node n3," in advice.manual
