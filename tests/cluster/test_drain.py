"""Tests of draining a real node with the Tiphys service account."""

import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import pytest

from steps.clients.kube import cordon
from steps.clients.kube.pods import why_not_ready
from steps.cluster.model.client import CLUSTER_LABEL, Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.state.topology import Member, Topology
from steps.core.errors import StepError
from steps.drills.faults.drain.eviction import (
    FINISHED,
    LOOK_SECONDS,
    MIRROR_ANNOTATION,
    WORKFLOW_LABEL,
    Action,
    Decision,
    Policy,
    decide,
    describe_remaining,
    drain,
    pods_on,
)
from steps.drills.faults.drain.fault import DrainNode
from steps.drills.faults.drain.inventory import DrainOptions, NodeInventory, inspect_node
from steps.drills.faults.evidence import FaultTarget
from steps.drills.faults.fault import FaultContext
from steps.drills.faults.samples import PodSample
from tests.cluster.real import NAMESPACE, Object, Real, RecordDrain, uids, wait_for
from tests.cluster.workloads import budget, lone_pod, pod_spec, workload
from tests.help.mysql.login import login_as


def group(name: str) -> Topology:
    """Return the topology of a healthy group of three. The pods are real, but do not run MySQL."""
    members = tuple(
        Member(f"uuid-{n}", f"{name}-{n}", 3306, "ONLINE", "PRIMARY" if n == 0 else "SECONDARY", "9.7.0", f"{name}-{n}")
        for n in range(3)
    )
    return Topology(name, 3, members, members[0], True)


def narrowed(found: NodeInventory, namespaces: Sequence[str]) -> NodeInventory:
    """Restrict a node's drain plan to the test's namespaces, so that no other pods are evicted."""
    return replace(found, decisions=[decision for decision in found.decisions if decision.namespace in namespaces])


def fault_arguments(kube: Kube, cluster: str) -> tuple[FaultContext, FaultTarget]:
    pod = f"{cluster}-0"
    return FaultContext(ClusterHandle(kube, cluster, login_as("root", "unused"))), FaultTarget(
        pod, "uuid-0", PodSample(0.0, pod, "uid")
    )


@pytest.fixture
def servers(
    real: Real, drained_node: str, nodes: list[str], cluster: str, monkeypatch: pytest.MonkeyPatch
) -> Iterator[str]:
    """Create three server pods, with the first on the node to drain and the others elsewhere."""
    # The pods do not run MySQL, so skip the check of the group that precedes a server's eviction.
    monkeypatch.setattr("steps.drills.faults.drain.fault.reason_to_keep", lambda *_: "")
    term = {"labelSelector": {"matchLabels": {"app": cluster}}, "topologyKey": "kubernetes.io/hostname"}
    apart = {"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 100, "podAffinityTerm": term}]}
    spec = pod_spec(cluster, end=1, empty_dir=True, affinity={"podAntiAffinity": apart})
    labels = {CLUSTER_LABEL: cluster, "component": "mysqld"}
    real.apply(workload("StatefulSet", cluster, NAMESPACE, spec, labels=labels))
    real.running(NAMESPACE, cluster, 1)
    with real.allow_nodes(nodes[1:], cluster):
        # Cordon `drained_node` during the scale-up, because with only two nodes it could receive a second pod.
        real.kubectl("cordon", drained_node)
        real.kubectl("scale", "statefulset", cluster, "-n", NAMESPACE, "--replicas=3")
        real.running(NAMESPACE, cluster, 3)
        real.kubectl("uncordon", drained_node)
    yield cluster
    real.kubectl("delete", "statefulset", cluster, "-n", NAMESPACE)
    real.kubectl("delete", "pods", "-l", f"app={cluster}", "-n", NAMESPACE, "--force", "--grace-period=0")


def test_drain_evicts_skips_or_refuses_each_kind_of_pod(
    real: Real,
    drains: Kube,
    servers: str,
    drained_node: str,
    nodes: list[str],
    run: str,
    namespace: str,
    record_drain: RecordDrain,
) -> None:
    """By default, a drain refuses to evict pods that would lose data. It evicts them if the options allow it."""
    real.apply(
        workload("Deployment", "web", namespace, pod_spec(run, end=1), replicas=3),
        workload("StatefulSet", "queue", namespace, pod_spec(run, end=2), replicas=2),
        workload("DaemonSet", "agent", namespace, pod_spec(run, empty_dir=True)),
        workload("Deployment", "scratch", namespace, pod_spec(run, empty_dir=True)),
        workload("Deployment", "slow", namespace, pod_spec(run, pre_stop=4, end=2, grace=40)),
        lone_pod("lone", namespace, pod_spec(run)),
        lone_pod("done", namespace, pod_spec(run, script="exit 0", restartPolicy="Never")),
        lone_pod(f"{run}-step", NAMESPACE, pod_spec(run), labels={WORKFLOW_LABEL: run, "app": run}),
        budget("web", namespace, "web", maxUnavailable=1),
    )
    for app, count in {"web": 3, "queue": 2, "agent": 1, "scratch": 1, "slow": 1}.items():
        real.running(namespace, app, count)
    real.kubectl("wait", "--for=condition=Ready", "pod/lone", "-n", namespace, "--timeout=120s")
    real.kubectl("wait", "--for=jsonpath={.status.phase}=Succeeded", "pod/done", "-n", namespace, "--timeout=120s")
    real.kubectl("wait", "--for=condition=Ready", f"pod/{run}-step", "-n", NAMESPACE, "--timeout=120s")
    wait_for(
        lambda: real.get("pdb", "web", namespace).get("status", {}).get("disruptionsAllowed"), "the budget's status"
    )
    before = {pod["metadata"]["name"]: pod["metadata"]["uid"] for pod in real.pods(namespace)}

    strict = inspect_node(ClusterHandle(drains, servers), group(servers), DrainOptions(run))
    assert (strict.node, strict.servers, strict.missing_permissions) == (drained_node, [f"{servers}-0"], [])
    refused = {kind(decision.pod): decision.why for decision in by_action(strict, namespace)[Action.REFUSE]}
    assert set(refused) == {"scratch", "lone"}
    assert "emptyDir scratch" in refused["scratch"] and "no controller" in refused["lone"]

    options = DrainOptions(run, empty_dir=True, unmanaged=True)
    permissive = inspect_node(ClusterHandle(drains, servers), group(servers), options)
    decisions = by_action(permissive, namespace)
    assert not decisions[Action.REFUSE]
    skipped = {kind(decision.pod): decision.why for decision in decisions[Action.SKIP]}
    assert skipped == {"agent": "is managed by DaemonSet agent", "done": FINISHED}
    assert budget_summary(permissive) == [(f"{namespace}/web", 1, 3)]
    (step,) = [
        decision
        for decision in permissive.decisions
        if (decision.namespace, decision.pod) == (NAMESPACE, f"{run}-step")
    ]
    assert step.action is Action.SKIP and "of this drill" in step.why

    fault = DrainNode(narrowed(permissive, [namespace, NAMESPACE]), options)
    assert fault.group_preconditions(group(servers)) == []
    assert fault.seconds >= 2 * 40, "the timeout must be at least twice the slow pod's grace period"
    with real.allow_nodes(nodes[1:], run):
        injector_evidence = fault.inject(*fault_arguments(drains, servers))
    assert injector_evidence and "was empty" in injector_evidence
    node = real.get("nodes", drained_node)
    note = cordon.read(node)
    assert cordon.is_cordoned(node) and note is not None and (note.workflow, note.before) == (run, False)
    left = {pod["metadata"]["name"] for pod in real.pods(namespace) if pod["spec"]["nodeName"] == drained_node}
    assert left == {name for name in before if kind(name) in ("done", "agent")}
    evictions = {eviction["pod"]: eviction for eviction in fault.eviction_records()}
    assert set(evictions) == {*before, f"{servers}-0"} - left
    assert all(eviction["gone_seconds"] >= eviction["accepted_seconds"] for eviction in evictions.values())
    web = sorted(eviction["attempts"] for name, eviction in evictions.items() if kind(name) == "web")
    assert web[-1] > 1, "the budget must allow only one eviction at a time"
    record_drain("every kind of pod", fault.eviction_records())

    real.running(namespace, "web", 3)
    fault.stop(*fault_arguments(drains, servers))
    fault.stop(*fault_arguments(drains, servers))
    node = real.get("nodes", drained_node)
    assert not cordon.is_cordoned(node) and cordon.read(node) is None
    real.kubectl("delete", "pod", f"{run}-step", "-n", NAMESPACE, "--wait=false")


def by_action(found: NodeInventory, namespace: str) -> dict[Action, list[Decision]]:
    return {
        action: [
            decision for decision in found.decisions if decision.namespace == namespace and decision.action is action
        ]
        for action in Action
    }


def budget_summary(found: NodeInventory) -> list[tuple[str, int, int]]:
    """Return each budget's name, allowed disruptions and number of pods to evict."""
    return [(item.name, item.allowed, len(item.pods)) for item in found.budgets]


def kind(pod: str) -> str:
    return pod.partition("-")[0]


def test_inventory_predicts_where_evicted_pods_can_be_scheduled(
    real: Real, drains: Kube, servers: str, drained_node: str, nodes: list[str], run: str, namespace: str
) -> None:
    """A pod with a local volume stays Pending until its node is uncordoned."""
    hostname = real.get("nodes", drained_node)["metadata"]["labels"]["kubernetes.io/hostname"]
    expressions = [{"key": "kubernetes.io/hostname", "operator": "In", "values": [hostname]}]
    claim = {"accessModes": ["ReadWriteOnce"], "storageClassName": "", "volumeName": run}
    size = {"storage": "1Mi"}
    bound = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
    real.apply(
        {
            "apiVersion": "v1",
            "kind": "PersistentVolume",
            "metadata": {"name": run},
            "spec": {
                "accessModes": ["ReadWriteOnce"],
                "capacity": size,
                "local": {"path": "/tmp"},
                "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": expressions}]}},
            },
        },
        {
            "apiVersion": "v1",
            "kind": "PersistentVolumeClaim",
            "metadata": {"name": "data", "namespace": namespace},
            "spec": {**claim, "resources": {"requests": size}},
        },
        workload("StatefulSet", "bound", namespace, pod_spec(run, volumes=bound)),
        workload("StatefulSet", "free", namespace, pod_spec(run)),
    )
    try:
        before = {name: real.running(namespace, name, 1)[0]["metadata"]["uid"] for name in ("bound", "free")}
        with real.allow_nodes(nodes[1:], run):
            options = DrainOptions(run)
            found = inspect_node(ClusterHandle(drains, servers), group(servers), options)
            assert found.unmovable_claims == {before["bound"]: ["data"]}
            assert found.alternative_nodes[before["bound"]] == [] and sorted(
                found.alternative_nodes[before["free"]]
            ) == sorted(nodes[1:])
            fault = DrainNode(narrowed(found, [namespace]), options)
            fault.inject(*fault_arguments(drains, servers))
            (free,) = real.running(namespace, "free", 1)
            assert free["spec"]["nodeName"] in nodes[1:]
            (pending,) = wait_for(lambda: real.pods(namespace, "bound"), "the bound pod to be recreated")
            assert pending["metadata"]["uid"] != before["bound"]
            wait_for(
                lambda: "is not scheduled" in why_not_ready(real.pods(namespace, "bound")[0]),
                "the pod to be unschedulable",
            )
            fault.stop(*fault_arguments(drains, servers))
            (back,) = real.running(namespace, "bound", 1)
            assert back["spec"]["nodeName"] == drained_node
    finally:
        real.kubectl("delete", "pv", run, "--wait=false")


def test_mirror_pod_is_skipped(real: Real, drains: Kube) -> None:
    mirrors = [pod for pod in real.all("pods", "-A") if MIRROR_ANNOTATION in (pod["metadata"].get("annotations") or {})]
    if not mirrors:
        pytest.skip("no node has a static pod; add one to a kubelet's staticPodPath")
    node = mirrors[0]["spec"]["nodeName"]
    mirror_uids = uids([pod for pod in mirrors if pod["spec"]["nodeName"] == node])
    decisions = {
        decision.uid: decision for decision in decide(pods_on(drains, node), Policy("run-1", NAMESPACE, "demo"))
    }
    assert mirror_uids and {decisions[uid].action for uid in mirror_uids} == {Action.SKIP}
    assert {decisions[uid].why for uid in mirror_uids} == {
        "is a mirror pod, which the kubelet runs from a static manifest"
    }


def test_blocking_budget_is_named_in_the_timeout_error(
    real: Real, drains: Kube, servers: str, drained_node: str, run: str
) -> None:
    real.apply(budget(f"{run}-holds", NAMESPACE, servers, maxUnavailable=0))
    try:
        wait_for(lambda: real.get("pdb", f"{run}-holds").get("status", {}).get("expectedPods"), "the budget's status")
        uid = real.get("pod", f"{servers}-0")["metadata"]["uid"]
        options = DrainOptions(run, eviction_seconds=4)
        found = inspect_node(ClusterHandle(drains, servers), group(servers), options)
        assert budget_summary(found) == [(f"{NAMESPACE}/{run}-holds", 0, 1)]
        fault = DrainNode(narrowed(found, [NAMESPACE]), options)
        with pytest.raises(StepError, match=f"was not empty after 4 s: pod {NAMESPACE}/{servers}-0: .*{run}-holds"):
            fault.inject(*fault_arguments(drains, servers))
        fault.stop(*fault_arguments(drains, servers))
    finally:
        real.kubectl("delete", "pdb", f"{run}-holds", "-n", NAMESPACE)
    pod = real.get("pod", f"{servers}-0")
    assert pod["metadata"]["uid"] == uid and "deletionTimestamp" not in pod["metadata"]
    (eviction,) = fault.eviction_records()
    assert eviction["attempts"] > 1 and eviction["accepted_seconds"] is None


def test_pod_with_two_budgets_is_reported(
    real: Real, drains: Kube, drained_node: str, run: str, namespace: str
) -> None:
    """Kubernetes returns status 500 for evicting a pod that has two PodDisruptionBudgets.

    The drain must report this as a refused eviction, not as an API server failure.
    """
    real.apply(
        workload("Deployment", "web", namespace, pod_spec(run)),
        *(budget(f"b{n}", namespace, "web", maxUnavailable=1) for n in (1, 2)),
    )
    real.running(namespace, "web", 1)
    evictions = drain(drains, drained_node, decisions_for(drains, drained_node, namespace), 3)
    assert "more than one PodDisruptionBudget" in describe_remaining(evictions), describe_remaining(evictions)


def test_finalizer_that_blocks_deletion_is_reported(
    real: Real, drains: Kube, drained_node: str, run: str, namespace: str
) -> None:
    real.apply(lone_pod("kept", namespace, pod_spec(run, grace=1), finalizers=["tiphys.dev/e2e"]))
    real.kubectl("wait", "--for=condition=Ready", "pod/kept", "-n", namespace, "--timeout=120s")
    evictions = drain(drains, drained_node, decisions_for(drains, drained_node, namespace), 6)
    assert f"pod {namespace}/kept: its eviction was accepted after" in describe_remaining(evictions)
    assert "finalizers block its deletion: tiphys.dev/e2e" in describe_remaining(evictions), describe_remaining(
        evictions
    )


def test_abort_stops_waiting_for_a_slow_pod(
    real: Real, drains: Kube, servers: str, drained_node: str, run: str, namespace: str
) -> None:
    real.apply(workload("Deployment", "slow", namespace, pod_spec(run, end=60, grace=90)))
    real.running(namespace, "slow", 1)
    options = DrainOptions(run)
    fault = DrainNode(
        narrowed(inspect_node(ClusterHandle(drains, servers), group(servers), options), [namespace]), options
    )
    with ThreadPoolExecutor(1) as pool:
        injecting = pool.submit(fault.inject, *fault_arguments(drains, servers))
        wait_for(lambda: [pod for pod in real.pods(namespace, "slow") if is_terminating(pod)], "the pod's eviction")
        time.sleep(2 * LOOK_SECONDS)
        fault.interrupt()
        still = "main still running, with a grace period of 90 s"
        with pytest.raises(StepError, match=f"not empty when the drill was stopped.*{still}"):
            injecting.result(30)
    fault.stop(*fault_arguments(drains, servers))


def is_terminating(pod: Object) -> bool:
    return "deletionTimestamp" in pod["metadata"]


def test_replacement_pod_with_the_same_name_is_not_evicted(
    real: Real, drains: Kube, drained_node: str, run: str, namespace: str
) -> None:
    """A drain must not mistake a StatefulSet's replacement pod for the original.

    The replacement has the same name, and runs on the same node unless that node is cordoned.
    """
    real.apply(workload("StatefulSet", "db", namespace, pod_spec(run)))
    real.running(namespace, "db", 1)
    stale = decisions_for(drains, drained_node, namespace)
    real.kubectl("delete", "pod", "db-0", "-n", namespace)
    (replacement,) = real.running(namespace, "db", 1)
    evictions = drain(drains, drained_node, stale, 20)
    assert describe_remaining(evictions) == ""
    assert uids(real.pods(namespace)) == {replacement["metadata"]["uid"]}, "the replacement pod was evicted"


def decisions_for(kube: Kube, node: str, namespace: str) -> list[Decision]:
    pods = [pod for pod in pods_on(kube, node) if pod["metadata"]["namespace"] == namespace]
    return decide(pods, Policy("run-1", NAMESPACE, "demo", empty_dir=True, unmanaged=True))


def test_lists_are_read_page_by_page(real: Real, drains: Kube, drained_node: str, run: str, namespace: str) -> None:
    real.apply(workload("Deployment", "web", namespace, pod_spec(run), replicas=5))
    real.running(namespace, "web", 5)
    everything = pods_on(drains, drained_node)
    assert len(everything) >= 5
    paged = drains.everywhere("pods", f"spec.nodeName={drained_node}", page=2)
    assert uids(paged) == uids(everything) and len(paged) == len(everything)
