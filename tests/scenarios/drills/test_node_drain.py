"""Tests of node drain drills on the local platform."""

import json
from collections.abc import Iterator
from typing import Any

import pytest

from steps.clients.kube import cordon
from steps.clients.kube.pods import is_ready
from tests.help.scenarios.cluster_health import ledgers, lock_of, pending_work, topology, wait_until_healthy
from tests.help.scenarios.platform_run import Platform, wait_for
from tests.help.scenarios.run_steps import phase, running_pods

BUDGET = "holds-all"


def node_of(platform: Platform, pod: str) -> str:
    return str(platform.kube.get("pods", pod)["spec"]["nodeName"])


def cordoned(platform: Platform) -> list[str]:
    return [node["metadata"]["name"] for node in platform.kube.all("nodes") if cordon.is_cordoned(node)]


def spread(platform: Platform, cluster: str) -> bool:
    """Return whether each member has its own node. If two share one, delete a pod so that it is rescheduled."""
    if pending_work(platform, cluster):
        return False
    seen: set[str] = set()
    for pod in platform.kube.servers(cluster):
        if pod["spec"]["nodeName"] in seen:
            platform.kube.delete("pods", pod["metadata"]["name"], uid=pod["metadata"]["uid"])
            wait_for(lambda: not topology(platform, cluster).is_whole, "the member to leave")
            return False
        seen.add(pod["spec"]["nodeName"])
    return True


@pytest.fixture
def cluster(platform: Platform, demo: str) -> Iterator[str]:
    """Wait for a healthy cluster with each member on its own node. After the test, check that the drill cleaned up."""
    wait_until_healthy(platform, demo)
    wait_for(lambda: sum(map(is_ready, platform.kube.routers(demo))) == 2, "the Routers to be ready")
    wait_for(lambda: spread(platform, demo), "each member to have its own node")
    yield demo
    wait_until_healthy(platform, demo)
    assert cordon.cordons_of_namespace(platform.kube) == [] and cordoned(platform) == []
    assert lock_of(platform, demo) is None and ledgers(platform, demo) == []


@pytest.mark.soak
def test_blocking_budget_is_reported_and_a_manual_cordon_is_kept(platform: Platform, cluster: str) -> None:
    routers = {pod["metadata"]["name"]: pod for pod in platform.kube.routers(cluster)}
    selector = {"matchLabels": {"mysql.oracle.com/cluster": cluster, "component": "mysqlrouter"}}
    platform.kube.create("poddisruptionbudgets", budget(BUDGET, selector))
    wait_for(lambda: budget_blocks(platform, len(routers)), "the budget's status")
    node = ""
    try:
        planned = platform.succeeds("node-drain-drill", cluster=cluster, target="router", dry_run="true")
        assert f"{BUDGET} currently allows no disruption" in planned.outputs["plan"], planned.outputs["plan"]
        node = planned.outputs["node"]
        platform.kube.patch("nodes", node, {"spec": {"unschedulable": True}})
        done = platform.run(
            "node-drain-drill",
            cluster=cluster,
            target="router",
            eviction_seconds=4,
            steady_seconds=1,
            max_write_downtime_seconds=120,
        )
        assert cordoned(platform) == [node], "the manual cordon was not kept"
    finally:
        platform.kube.delete("poddisruptionbudgets", BUDGET)
        if node:
            platform.kube.patch("nodes", node, {"spec": {"unschedulable": None}})
    assert done.phase == "Failed" and done.outputs.get("verdict") == "INVALID", platform.logs(done)
    now = {pod["metadata"]["name"]: pod["metadata"]["uid"] for pod in platform.kube.routers(cluster)}
    assert now == {name: pod["metadata"]["uid"] for name, pod in routers.items()}
    report = json.loads(platform.tiphys("report", done.name, "--json").stdout)
    holes = " ".join(report["measuring"]["holes"])
    assert BUDGET in holes and [name for name in routers if name in holes], holes


def budget_blocks(platform: Platform, pods: int) -> bool:
    status = platform.kube.get("poddisruptionbudgets", BUDGET).get("status") or {}
    return bool(status.get("expectedPods") == pods and status.get("disruptionsAllowed") == 0)


def budget(name: str, selector: dict[str, Any]) -> dict[str, Any]:
    spec = {"maxUnavailable": 0, "selector": selector}
    return {"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": {"name": name}, "spec": spec}


@pytest.mark.soak
def test_a_terminated_drain_is_undone_by_reap(platform: Platform, cluster: str) -> None:
    name = platform.submit("node-drain-drill", cluster=cluster, target="secondary", steady_seconds=1, hold_seconds=300)
    wait_for(lambda: cordoned(platform), "the node to be cordoned")
    assert [note.workflow for _, note in cordon.cordons_of_namespace(platform.kube)] == [name]
    assert platform.tiphys("terminate", name).returncode == 0
    wait_for(lambda: phase(platform, name) in ("Failed", "Error"), "the run to finish")
    wait_for(lambda: not running_pods(platform, name), "the pods to terminate")
    platform.run_schedule("reap")


def test_drain_with_switchover_passes_and_spreads_the_members_again(platform: Platform, cluster: str) -> None:
    before = topology(platform, cluster).primary
    assert before is not None
    node, uid = node_of(platform, before.pod), platform.kube.get("pods", before.pod)["metadata"]["uid"]
    planned = platform.succeeds("node-drain-drill", cluster=cluster, dry_run="true")
    assert planned.outputs["node"] == node and f"{platform.kube.namespace}/{before.pod}" in planned.outputs["plan"]
    assert platform.kube.get("pods", before.pod)["metadata"]["uid"] == uid, "the dry run replaced the pod"

    done = platform.succeeds(
        "node-drain-drill",
        cluster=cluster,
        switchover_first="true",
        hold_seconds=1,
        steady_seconds=1,
        settle_seconds=1,
        max_write_downtime_seconds=120,
    )
    assert done.outputs["verdict"] == "PASS" and done.outputs["lost-writes"] == "0"
    after = topology(platform, cluster)
    assert after.primary is not None and after.primary.pod == done.outputs["new-primary"] != before.pod
    assert platform.kube.get("pods", before.pod)["metadata"]["uid"] != uid
    report = json.loads(platform.tiphys("report", done.name, "--json").stdout)
    evictions = {eviction["pod"]: eviction for eviction in report["evictions"]}
    assert evictions[before.pod]["uid"] == uid and all(
        eviction["gone_seconds"] is not None for eviction in evictions.values()
    )
    assert "drained after a switchover" in report["sentence"]
    nodes = {node_of(platform, pod["metadata"]["name"]) for pod in platform.kube.servers(cluster)}
    assert len(nodes) == 3, f"two members still share a node: {report['placement']}"
    measured = platform.kube.all("pods", f"workflows.argoproj.io/workflow={done.name}")
    step_nodes = {step["spec"]["nodeName"] for step in measured if "drain-measure" in step["metadata"]["name"]}
    assert step_nodes and node not in step_nodes, "the drill ran on the node that it drained"
