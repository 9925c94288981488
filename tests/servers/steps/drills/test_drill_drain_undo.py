"""Tests of target selection and rollback of the node drain drill, against a real API server."""

import signal
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from typing import Any
from unittest.mock import Mock

import pytest

from steps.clients.kube import cordon
from steps.cluster.locks import cluster_lock, journal
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.policy import approved_plan
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster
from steps.core.errors import BadParameters, Refused, StepError
from steps.core.outputs import UNCHANGED
from steps.core.own_pod import VARIABLES
from steps.drills.faults.drain.fault import DrainNode, uncordon_all
from steps.drills.faults.drain.inventory import DrainOptions, inspect_node, require_measuring_node
from steps.drills.faults.drain.plan import plan, scope
from steps.drills.faults.evidence import FaultTarget
from steps.drills.faults.fault import FaultContext
from steps.drills.guards import refusals
from steps.runbooks.failover_drill import step as failover
from steps.runbooks.node_drain_drill import step
from steps.runbooks.reap.step import reap
from tests.help import PROJECT
from tests.help.backups.scratch import workflow as create_workflow
from tests.help.cluster.approval import approve
from tests.help.cluster.step_pods import pod_on
from tests.help.drills.facts import facts, topology
from tests.help.drills.journal import make_book
from tests.help.drills.story import measurement
from tests.help.killing import Killed
from tests.help.local.apiserver import object_of
from tests.help.mysql.login import login_as
from tests.help.suite.selection import soak_but
from tests.help.waiting import eventually

OPTIONS = DrainOptions("run-1")


def target(fault: DrainNode) -> FaultTarget:
    return replace(measurement().target, primary="")


@pytest.fixture(autouse=True)
def nodes_and_pods(kube: Kube) -> Iterator[None]:
    make_book(kube)
    for number in (1, 2):
        kube.create("nodes", {"apiVersion": "v1", "kind": "Node", "metadata": {"name": f"node-{number}"}})
    # Create the StatefulSet too, because a pod is garbage-collected if its owner does not exist.
    spec = {"serviceName": "demo", "selector": {"matchLabels": {"app": "db"}}, "replicas": 3}
    template = {"metadata": {"labels": {"app": "db"}}, "spec": {"containers": [{"name": "mysql", "image": "x"}]}}
    stateful = {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "demo"}}
    uid = kube.create("statefulsets", {**stateful, "spec": {**spec, "template": template}})["metadata"]["uid"]
    for number in range(3):
        labels = {"mysql.oracle.com/cluster": "demo", "component": "mysqld", "app": "db"}
        owner = {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "demo", "uid": uid, "controller": True}
        container = {"name": "mysql", "image": "localhost/host:1"}
        kube.create(
            "pods",
            {
                "apiVersion": "v1",
                "kind": "Pod",
                "metadata": {"name": f"demo-{number}", "labels": labels, "ownerReferences": [owner]},
                "spec": {"containers": [container], "nodeName": f"node-{1 if number == 0 else 2}"},
            },
        )
    budget = {"minAvailable": 3, "selector": {"matchLabels": {"app": "db"}}}
    metadata = {"name": "demo-pdb"}
    kube.create(
        "poddisruptionbudgets",
        {"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": metadata, "spec": budget},
    )
    yield
    for resource in (
        *("statefulsets", "pods", "poddisruptionbudgets", "nodes", "workflows", "innodbclusters"),
        *("persistentvolumeclaims", "persistentvolumes"),
    ):
        for item in kube.all(resource):
            kube.delete(resource, item["metadata"]["name"], grace_seconds=0)


def test_node_is_found_by_role_or_name(kube: Kube) -> None:
    primary = inspect_node(ClusterHandle(kube, "demo"), topology(), OPTIONS)
    assert (primary.node, primary.member.pod, primary.is_primary) == ("node-1", "demo-0", True)
    assert (
        [item.pod for item in primary.to_evict] == ["demo-0"]
        and primary.servers == ["demo-0"]
        and not primary.missing_permissions
    )
    assert [(item.name, item.allowed, len(item.pods)) for item in primary.budgets] == [("tiphys/demo-pdb", 0, 1)]
    second = inspect_node(ClusterHandle(kube, "demo"), topology(), replace(OPTIONS, target="secondary"))
    assert (second.node, second.member.pod, second.is_primary) == ("node-2", "demo-1", False)
    named = inspect_node(ClusterHandle(kube, "demo"), topology(), replace(OPTIONS, target="node", node="node-2"))
    assert named.servers == ["demo-1", "demo-2"] and not named.is_primary
    with pytest.raises(BadParameters, match="No member of demo is on node 'node-9'"):
        inspect_node(ClusterHandle(kube, "demo"), topology(), replace(OPTIONS, target="node", node="node-9"))
    with pytest.raises(BadParameters, match="requires the node parameter"):
        inspect_node(ClusterHandle(kube, "demo"), topology(), replace(OPTIONS, target="node"))
    with pytest.raises(Refused, match="instead of 'node-2'"):
        inspect_node(ClusterHandle(kube, "demo"), topology(), replace(OPTIONS, node="node-2"))


def test_approval_covers_more_pods_but_no_other_node_or_loss(kube, monkeypatch, tmp_path):
    monkeypatch.setattr(step, "read_facts", lambda *_: (facts(), None))
    monkeypatch.setattr(step, "run_drill", Mock(side_effect=Killed))
    approve(
        monkeypatch,
        tmp_path,
        lambda: approved_plan.request(scope(inspect_node(ClusterHandle(kube, "demo"), topology(), OPTIONS))),
    )
    owners = kube.get("pods", "demo-0")["metadata"]["ownerReferences"]

    def add_pod(name, owners, **spec):
        spec |= {"containers": [{"name": "app", "image": "localhost/host:1"}], "nodeName": "node-1"}
        pod = object_of("Pod", name, spec=spec)
        pod["metadata"]["ownerReferences"] = owners
        kube.create("pods", pod)

    def drain(**options):
        target = {"namespace": "tiphys", "cluster": "demo", "workflow": "run-1"}
        step.drain_measure.call(**target, force=True, delete_emptydir_data=True, **options)

    add_pod("web", owners)
    with pytest.raises(Killed):
        drain()
    with pytest.raises(Refused, match="does not cover this: draining node-2"):
        drain(target="secondary")
    add_pod("cache", owners, volumes=[{"name": "data", "emptyDir": {}}])
    add_pod("debug", [])
    with pytest.raises(Refused, match="that is not recreated, .* that loses the data in its emptyDir data"):
        drain()


@pytest.mark.parametrize("is_locked", [False, True])
@pytest.mark.parametrize(
    ("module", "command", "options"),
    [(step, step.drain_measure, {}), (failover, failover.drill_measure, {"fault": "crash"})],
    ids=["drain", "failover"],
)
def test_refused_drill_needs_its_exit_handler_only_if_it_has_the_lock(
    kube, monkeypatch, tmp_path, module, command, options, is_locked
):
    monkeypatch.setattr(module, "read_facts", Mock(side_effect=Refused("no")))
    monkeypatch.setenv("TIPHYS_WORKFLOW", "run-1")
    monkeypatch.setenv("STEP_OUTPUTS", str(tmp_path))
    if is_locked:
        journal.add(ClusterHandle(kube, "demo"), cluster_lock.ClusterLock("run-1", "crash", cluster_lock.now()))
    with pytest.raises(Refused):
        command.call(namespace="tiphys", cluster="demo", workflow="run-1", **options)
    journal.remove(kube, "run-1")
    assert (tmp_path / UNCHANGED).exists() != is_locked


@pytest.mark.parametrize(
    ("selector", "expected"),
    [pytest.param(None, [], id="null"), pytest.param({}, [("tiphys/other", 1)], id="empty")],
)
def test_null_selector_covers_no_pod_and_empty_selector_covers_all(
    kube: Kube, selector: dict[str, Any] | None, expected: list[tuple[str, int]]
) -> None:
    kube.delete("poddisruptionbudgets", "demo-pdb")
    budget = {"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": {"name": "other"}}
    kube.create("poddisruptionbudgets", {**budget, "spec": {"maxUnavailable": 0, "selector": selector}})
    inventory = inspect_node(ClusterHandle(kube, "demo"), topology(), OPTIONS)
    assert [(item.name, len(item.pods)) for item in inventory.budgets] == expected


@pytest.mark.parametrize(
    ("labels", "annotations", "problem"),
    [
        ({}, {}, "not labelled tiphys.dev/drills=allowed"),
        ({"tiphys.dev/drills": "allowed", "tiphys.dev/environment": "production"}, {}, "production"),
        (
            {"tiphys.dev/drills": "allowed"},
            {cluster_lock.ANNOTATION: '{"workflow": "run-7", "fault": "crash"}'},
            "run-7",
        ),
        ({"tiphys.dev/drills": "allowed"}, {}, ""),
    ],
)
def test_other_cluster_on_the_node_must_also_allow_drills(
    kube: Kube, labels: dict[str, str], annotations: dict[str, str], problem: str
) -> None:
    metadata = {"name": "shop", "labels": labels, "annotations": annotations}
    spec = {"secretName": "shop-root", "instances": 3}
    cluster = {"apiVersion": "mysql.oracle.com/v2", "kind": "InnoDBCluster", "metadata": metadata, "spec": spec}
    kube.create("innodbclusters", cluster)
    owner = kube.get("pods", "demo-0")["metadata"]["ownerReferences"]
    shop_labels = {"mysql.oracle.com/cluster": "shop", "component": "mysqld"}
    pod = {"containers": [{"name": "mysql", "image": "localhost/host:1"}], "nodeName": "node-1"}
    meta = {"name": "shop-1", "labels": shop_labels, "ownerReferences": owner}
    kube.create("pods", {"apiVersion": "v1", "kind": "Pod", "metadata": meta, "spec": pod})
    reasons = refusals(facts(), DrainNode(inspect_node(ClusterHandle(kube, "demo"), topology(), OPTIONS), OPTIONS))
    if not problem:
        assert reasons == []
        return
    (reason,) = reasons
    assert reason.startswith("the drain would also evict shop-1 of cluster tiphys/shop") and problem in reason


def router(kube: Kube, name: str, node: str) -> None:
    """Create a ready Router pod on a node."""
    labels = {"mysql.oracle.com/cluster": "demo", "component": "mysqlrouter"}
    spec = {"containers": [{"name": "router", "image": "localhost/host:1"}], "nodeName": node}
    kube.create("pods", {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "labels": labels}, "spec": spec})
    status = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
    kube.patch("pods", name, {"status": status}, subresource="status")


def test_router_on_a_node_without_the_primary_is_preferred(kube: Kube) -> None:
    options = replace(OPTIONS, target="router", unmanaged=True)
    with pytest.raises(Refused, match="no Router of demo is ready"):
        inspect_node(ClusterHandle(kube, "demo"), topology(), options)
    router(kube, "demo-router-a", "node-1")
    alone = inspect_node(ClusterHandle(kube, "demo"), topology(), options)
    assert (alone.router, alone.node, alone.is_primary) == ("demo-router-a", "node-1", True), "this is the only Router"
    router(kube, "demo-router-b", "node-2")
    apart = inspect_node(ClusterHandle(kube, "demo"), topology(), options)
    assert (apart.router, apart.node, apart.is_primary) == ("demo-router-b", "node-2", False)
    assert apart.member.pod == "demo-0" and apart.routers_ready == 2
    kube.create("nodes", {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "node-3"}})
    router(kube, "demo-router-c", "node-3")
    empty = inspect_node(ClusterHandle(kube, "demo"), topology(), options)
    assert empty.node == "node-3" and empty.servers == [], "no member is evicted"
    assert refusals(facts(), DrainNode(empty, options)) == []
    again = inspect_node(ClusterHandle(kube, "demo"), topology(), replace(options, node="node-2"))
    assert again.router == "demo-router-b", "the previously chosen node is kept"


def test_volume_bound_to_the_node_is_reported_as_unmovable(kube: Kube) -> None:
    ready = {"conditions": [{"type": "Ready", "status": "True"}]}
    kube.patch("nodes", "node-2", {"status": ready}, subresource="status")
    labels = {"app": "db"}
    owner = kube.get("pods", "demo-0")["metadata"]["ownerReferences"]
    for name, volume in (("local", "pv-local"), ("anywhere", "pv-anywhere")):
        claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}, "volumeName": volume}
        meta = {"name": name}
        kube.create(
            "persistentvolumeclaims",
            {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": meta, "spec": claim},
        )
        terms = [{"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": ["node-1"]}]}]
        spec: dict[str, Any] = {"capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"]}
        if name == "local":
            spec |= {"nodeAffinity": {"required": {"nodeSelectorTerms": terms}}}
        kube.create(
            "persistentvolumes",
            {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": volume}, "spec": spec},
        )
        volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": name}}]
        container = {"name": "mysql", "image": "localhost/host:1"}
        kube.create(
            "pods",
            {
                "apiVersion": "v1",
                "kind": "Pod",
                "metadata": {"name": f"with-{name}", "labels": labels, "ownerReferences": owner},
                "spec": {"containers": [container], "nodeName": "node-1", "volumes": volumes},
            },
        )
    inventory = inspect_node(ClusterHandle(kube, "demo"), topology(), OPTIONS)
    uids = {item.pod: item.uid for item in inventory.to_evict}
    assert inventory.open_nodes == ["node-2"]
    assert dict(inventory.unmovable_claims) == {uids["with-local"]: ["local"]}
    assert inventory.alternative_nodes[uids["with-local"]] == [] and inventory.alternative_nodes[
        uids["with-anywhere"]
    ] == ["node-2"]


@pytest.mark.parametrize("is_evictable", [False, True])
def test_step_of_another_cluster_blocks_the_drain_unless_it_is_evictable(kube, is_evictable):
    kube.create("innodbclusters", new_cluster("bank", ClusterRequest(1, 1)))
    kube.patch_cluster("bank", {"metadata": {"labels": {"tiphys.dev/environment": "production"}}})
    create_workflow(kube, "backup-1")
    pod = pod_on("node-1", "dump", {}, kube.get("workflows", "backup-1"))
    pod["metadata"]["annotations"] = {"cluster-autoscaler.kubernetes.io/safe-to-evict": str(is_evictable).lower()}
    pod["metadata"]["ownerReferences"][0]["controller"] = True
    pod["spec"]["containers"][0]["args"] = ["--cluster=bank", "--namespace=tiphys"]
    kube.create("pods", pod)
    inventory = inspect_node(ClusterHandle(kube, "demo"), topology(), OPTIONS)
    reasons = refusals(facts(), DrainNode(inventory, OPTIONS))
    assert any("evict dump of cluster tiphys/bank" in each for each in reasons) != is_evictable
    text = plan(facts(), inventory, OPTIONS, 60, hands_over=False, dry_run=True, backups=[])
    assert "tiphys/dump: a step of run backup-1 on cluster bank" in text


def test_removed_node_proves_that_the_cordon_has_ended(kube):
    fault = DrainNode(inspect_node(ClusterHandle(kube, "demo"), topology(), OPTIONS), OPTIONS)
    context = FaultContext(ClusterHandle(kube, "demo", login_as("root", "unused")))
    kube.delete("nodes", "node-1")
    fault.stop(context, target(fault))
    assert "node-1 was removed" in fault.verify_ended(context, target(fault))


def test_measuring_pod_needs_another_node_whose_taints_it_tolerates(kube, monkeypatch):
    kube.patch(
        "nodes", "node-2", {"status": {"conditions": [{"type": "Ready", "status": "True"}]}}, subresource="status"
    )
    kube.patch("nodes", "node-2", {"spec": {"taints": [{"key": "databases", "effect": "NoSchedule"}]}})
    assert inspect_node(ClusterHandle(kube, "demo"), topology(), OPTIONS).open_nodes == []
    for name, tolerations in (("plain", []), ("tolerant", [{"key": "databases", "operator": "Exists"}])):
        pod = pod_on("node-1", name, {})
        pod["spec"]["tolerations"] = tolerations
        kube.create("pods", pod)
    for variable in VARIABLES.values():
        monkeypatch.setenv(variable, "plain")
    with pytest.raises(Refused, match="needs a node other than node-1"):
        require_measuring_node(kube, "node-1")
    monkeypatch.setenv(VARIABLES["name"], "tolerant")
    require_measuring_node(kube, "node-1")


def test_interrupted_drain_stops_evicting_and_uncordons(kube: Kube, monkeypatch: pytest.MonkeyPatch) -> None:
    """The interrupt arrives while a disruption budget blocks the eviction, well before the drain would time out."""
    monkeypatch.setattr("steps.drills.faults.drain.fault.reason_to_keep", lambda *shop_labels: "")
    ready = [{"type": "Ready", "status": "True"}]
    kube.patch("pods", "demo-0", {"status": {"phase": "Running", "conditions": ready}}, subresource="status")
    options = replace(OPTIONS, eviction_seconds=300)
    fault = DrainNode(inspect_node(ClusterHandle(kube, "demo"), topology(), options), options)
    context, drill_target = FaultContext(ClusterHandle(kube, "demo", login_as("root", "unused"))), target(fault)
    with ThreadPoolExecutor(1) as pool:
        injecting = pool.submit(fault.inject, context, drill_target)
        eventually(lambda: injecting.done() or any(record["attempts"] > 1 for record in fault.eviction_records()))
        assert cordon.is_cordoned(kube.get("nodes", "node-1")) and not injecting.done()
        fault.interrupt()
        with pytest.raises(StepError, match="not empty when the drill was stopped.*demo-pdb"):
            injecting.result(30)
    fault.stop(context, drill_target)
    fault.stop(context, drill_target)
    assert cordon.cordons_of_namespace(kube) == [] and not cordon.is_cordoned(kube.get("nodes", "node-1"))
    assert not kube.get("pods", "demo-0")["metadata"].get("deletionTimestamp")
    (record,) = fault.eviction_records()
    assert record["gone_seconds"] is None and "demo-pdb" in record["held"]


def test_no_eviction_while_a_member_is_missing_from_the_group(kube: Kube) -> None:
    """The drill itself must refuse to evict a server while the group is degraded.

    A PodDisruptionBudget is not enough, because a pod becomes Ready before its member rejoins the group.
    """
    kube.delete("poddisruptionbudgets", "demo-pdb")
    cluster = {"apiVersion": "mysql.oracle.com/v2", "kind": "InnoDBCluster", "metadata": {"name": "demo"}}
    kube.create("innodbclusters", {**cluster, "spec": {"secretName": "none", "instances": 3}})
    options = replace(OPTIONS, eviction_seconds=3)
    fault = DrainNode(inspect_node(ClusterHandle(kube, "demo"), topology(), options), options)
    with pytest.raises(StepError, match="demo-0: .*the group is degraded"):
        fault.inject(FaultContext(ClusterHandle(kube, "demo", login_as("root", "unused"))), target(fault))
    assert not kube.get("pods", "demo-0")["metadata"].get("deletionTimestamp")


def test_undo_uncordons_only_the_nodes_of_its_workflow(kube: Kube) -> None:
    cordon.cordon(kube, "node-1", cordon.Cordon("run-1", "tiphys", "t"))
    cordon.cordon(kube, "node-2", cordon.Cordon("run-2", "tiphys", "t"))
    assert uncordon_all(kube, "run-1") == ["node node-1: uncordoned"]
    assert uncordon_all(kube, "run-1") == []
    assert not cordon.is_cordoned(kube.get("nodes", "node-1")) and cordon.is_cordoned(kube.get("nodes", "node-2"))


def test_reap_uncordons_the_nodes_of_deleted_workflows(kube: Kube) -> None:
    """`reap` uncordons the node of a deleted workflow, even if that workflow left no cluster lock.

    The node of a running drill stays cordoned.
    """
    workflow = {"apiVersion": "argoproj.io/v1alpha1", "kind": "Workflow", "metadata": {"name": "alive"}, "spec": {}}
    kube.create("workflows", workflow)
    kube.patch("nodes", "node-2", {"spec": {"unschedulable": True}})
    cordon.cordon(kube, "node-1", cordon.Cordon("gone", "tiphys", "t"))
    cordon.cordon(kube, "node-2", cordon.Cordon("alive", "tiphys", "t"))
    assert reap.function(namespace="tiphys").reaped == 1
    assert cordon.cordons_of_namespace(kube)[0][0] == "node-2" and not cordon.is_cordoned(kube.get("nodes", "node-1"))
    kube.delete("workflows", "alive")
    assert reap.function(namespace="tiphys").reaped == 1 and reap.function(namespace="tiphys").reaped == 0
    assert cordon.cordons_of_namespace(kube) == [] and cordon.is_cordoned(kube.get("nodes", "node-2")), (
        "the node was cordoned before the drill"
    )


KILLED = """
import os, signal, sys
from steps.cluster.model.client import Kube, connect
from steps.cluster.model.handle import ClusterHandle
from steps.clients.kube.cordon import Cordon, cordon
from steps.cluster.locks import cluster_lock
from steps.orchestration.rollback import step as undo
real, writes = Kube.patch, []
def patch(self, *arguments, **named):
    writes.append(1)
    if [str(len(writes)), "before"] == sys.argv[1:]:
        os.kill(os.getpid(), signal.SIGKILL)
    done = real(self, *arguments, **named)
    if [str(len(writes)), "after"] == sys.argv[1:]:
        os.kill(os.getpid(), signal.SIGKILL)
    return done
Kube.patch = patch
kube = connect("tiphys")
noted = cluster_lock.ClusterLock("run-1", "drain-node", "t", {"node": "node-1"})
cluster_lock.acquire(ClusterHandle(kube, "demo"), noted)
cordon(kube, "node-1", Cordon("run-1", "tiphys", "t"))
undo.roll_back(kube, kube.cluster("demo"), noted)
"""
WRITES = 6
"""Number of API writes in a drain drill.

The drill creates and removes three things: its entry in the drill journal, the cluster lock and the cordon. The journal
entry is removed last.
"""


@pytest.mark.quick_cases("3-after")
@pytest.mark.parametrize("when", ["before", "after"])
@pytest.mark.parametrize("write", soak_but([3], range(1, WRITES + 1)))
def test_reap_cleans_up_after_a_kill_at_any_write(kube: Kube, write: int, when: str) -> None:
    cluster = {"apiVersion": "mysql.oracle.com/v2", "kind": "InnoDBCluster", "metadata": {"name": "demo"}}
    kube.create("innodbclusters", {**cluster, "spec": {"secretName": "none", "instances": 3}})
    command = [sys.executable, "-c", KILLED, str(write), when]
    done = subprocess.run(command, cwd=PROJECT, capture_output=True)
    assert done.returncode == -signal.SIGKILL, done.stderr
    left = cordon.is_cordoned(kube.get("nodes", "node-1"))
    assert left == ((write, when) in ((3, "after"), (4, "before")))
    assert not left or cluster_lock.read(kube.cluster("demo")) is not None, "the lock must outlast the cordon"
    reap.function(namespace="tiphys")
    node = kube.get("nodes", "node-1")
    assert not cordon.is_cordoned(node) and cordon.read(node) is None
    assert cluster_lock.read(kube.cluster("demo")) is None and journal.entries(kube) == []
