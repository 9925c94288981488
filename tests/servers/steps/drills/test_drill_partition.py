"""Tests of the `partition` fault: its NetworkPolicy, a blocked TCP listener, and the check that it took effect."""

import random
import socket
import threading
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from typing import Any

import pytest

from steps.clients.kube.api import Object
from steps.clients.kube.errors import NotFound
from steps.clients.mysql.connection import SERVER_PORT
from steps.cluster.locks import cluster_lock
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.core.errors import Refused, StepError
from steps.drills.faults import partition
from steps.drills.faults.evidence import Evidence, FaultTarget
from steps.drills.faults.fault import FaultContext
from steps.drills.faults.partition import DRILL_LABEL, NOT_ENFORCED, POD_LABEL, Partition, policy_name
from steps.drills.target import require_preconditions, rollback_state
from steps.runbooks.reap.step import reap
from tests.help.drills import story
from tests.help.drills.journal import make_book
from tests.help.local.platform import own_subnet
from tests.help.mysql.login import login_as
from tiphys.local.kubelet import policies, tcp_md5

NAMESPACE = "tiphys"
FAULT = Partition()


@pytest.fixture(autouse=True)
def cluster(kube: Kube, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    monkeypatch.setattr(partition, "CONNECT_TIMEOUT", 1.0)
    make_book(kube)
    spec = {"secretName": "gone", "instances": 3}
    header = {"apiVersion": "mysql.oracle.com/v2", "kind": "InnoDBCluster", "metadata": {"name": "demo"}}
    kube.create("innodbclusters", {**header, "spec": spec})
    yield
    for resource in ("innodbclusters", "networkpolicies", "workflows", "pods"):
        for found in kube.all(resource):
            kube.delete(resource, found["metadata"]["name"], grace_seconds=0)


@pytest.fixture
def listener() -> Iterator[socket.socket]:
    """A listener on the MySQL port of a separate loopback address, which greets each client."""
    address = f"{own_subnet(76)}.{random.randint(1, 250)}"
    with socket.create_server((address, SERVER_PORT)) as created:

        def greet() -> None:
            with suppress(OSError):
                while True:
                    with created.accept()[0] as client:
                        client.sendall(b"greeting")

        threading.Thread(target=greet, daemon=True).start()
        yield created
        with suppress(OSError):
            created.shutdown(socket.SHUT_RDWR)


@pytest.fixture
def target(kube: Kube, listener: socket.socket) -> FaultTarget:
    created = kube.create("pods", pod("demo-0"))
    before = story.measurement().target.initial_pod._replace(
        uid=created["metadata"]["uid"], address=listener.getsockname()[0], container="c1"
    )
    return replace(story.measurement().target, initial_pod=before)


def pod(name: str) -> Object:
    spec = {"containers": [{"name": "mysql", "image": "localhost/host:1"}]}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "labels": {POD_LABEL: name}},
        "spec": spec,
    }


def context(kube: Kube, run: str = "drill-1") -> FaultContext:
    return FaultContext(ClusterHandle(kube, "demo", login_as("root", "secret")), run)


def workflow(kube: Kube, name: str, phase: str) -> str:
    created = kube.create(
        "workflows",
        {"apiVersion": "argoproj.io/v1alpha1", "kind": "Workflow", "metadata": {"name": name}, "spec": {}},
    )
    kube.patch("workflows", name, {"status": {"phase": phase}})
    return str(created["metadata"]["uid"])


def test_policy_isolates_only_the_target_and_is_owned_by_the_workflow(
    kube: Kube, target: FaultTarget, listener: socket.socket
) -> None:
    uid = workflow(kube, "drill-1", "Running")
    tcp_md5.sign(listener, b"simulated enforcement")
    injector_evidence = FAULT.inject(context(kube), target)
    assert injector_evidence == f"demo-0 ({target.initial_pod.address}:3306) accepts no new connections"
    created = kube.get("networkpolicies", policy_name("drill-1"))
    (owner,) = created["metadata"]["ownerReferences"]
    assert (owner["kind"], owner["uid"]) == ("Workflow", uid)
    assert policies.not_enforced(created) == "", "the local platform can enforce this policy"
    assert policies.cut_off([created], [placed(each) for each in ("demo-0", "demo-1")], {"n"}).keys() == {"demo-0"}
    assert FAULT.inject(context(kube), target) == injector_evidence, "a retry of the step reuses the policy"


def placed(name: str) -> Object:
    created = pod(name)
    return {
        **created,
        "metadata": {**created["metadata"], "uid": name, "namespace": NAMESPACE},
        "spec": {"nodeName": "n"},
    }


def test_proxy_that_accepts_connections_does_not_count_as_the_server() -> None:
    with socket.create_server((f"{own_subnet(76)}.251", SERVER_PORT)) as silent:
        assert not partition.is_reachable(silent.getsockname()[0], refused=True)


def test_unenforced_policy_is_an_error(kube: Kube, target: FaultTarget, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(partition, "ENFORCEMENT_TIMEOUT", 0.2)
    with pytest.raises(StepError, match="check that the cluster's network plugin enforces policies"):
        FAULT.inject(context(kube), target)
    assert kube.get("networkpolicies", policy_name("drill-1")), "the policy remains for the undo to delete"


def test_fault_has_ended_once_the_policy_is_gone_and_the_server_is_reachable(
    kube: Kube, target: FaultTarget, listener: socket.socket, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(partition, "RECONNECT_TIMEOUT", 0.2)
    tcp_md5.sign(listener, b"simulated enforcement")
    FAULT.inject(context(kube), target)
    with pytest.raises(StepError, match="still exists"):
        FAULT.verify_ended(context(kube), target)
    FAULT.stop(context(kube), target)
    with pytest.raises(StepError, match="still unreachable"):
        FAULT.verify_ended(context(kube), target)
    tcp_md5.unsign(listener)
    assert FAULT.verify_ended(context(kube), target).endswith(f"demo-0 is reachable at {target.initial_pod.address}")
    FAULT.stop(context(kube), target)
    listener.shutdown(socket.SHUT_RDWR)
    assert "is reachable" in FAULT.verify_ended(context(kube), target), "a refused connection also proves reachability"
    assert "the isolated pod no longer exists" in FAULT.verify_ended(
        context(kube), replace(target, initial_pod=target.initial_pod._replace(uid="older"))
    )


def test_undo_deletes_only_the_policy_of_its_workflow(kube: Kube, target: FaultTarget, listener: socket.socket) -> None:
    tcp_md5.sign(listener, b"simulated enforcement")
    for run in ("drill-1", "drill-2"):
        FAULT.inject(context(kube, run), target)
    saved_state = rollback_state(target)
    assert FAULT.undo(context(kube), saved_state) == ["NetworkPolicy tiphys-partition-drill-1 deleted"]
    assert FAULT.undo(context(kube), saved_state) == []
    assert FAULT.undo(context(kube, ""), saved_state) == [], "no policy belongs to an empty workflow name"
    assert [each["metadata"]["name"] for each in kube.all("networkpolicies")] == ["tiphys-partition-drill-2"]


def test_reap_deletes_only_the_policies_of_ended_drills(
    kube: Kube, target: FaultTarget, listener: socket.socket
) -> None:
    tcp_md5.sign(listener, b"simulated enforcement")
    for run, phase in (("living", "Running"), ("over", "Failed"), ("gone", "")):
        if phase:
            workflow(kube, run, phase)
        FAULT.inject(context(kube, run), target)
    lock = cluster_lock.ClusterLock(
        "by-hand", FAULT.name, cluster_lock.now(), rollback_state(target), "2999-01-01T00:00:00+00:00"
    )
    cluster_lock.acquire(ClusterHandle(kube, "demo"), lock)
    FAULT.inject(context(kube, "by-hand"), target)
    assert reap.function(namespace=NAMESPACE).reaped == 2
    left = {each["metadata"]["labels"][DRILL_LABEL] for each in kube.all("networkpolicies")}
    assert left == {"living", "by-hand"}, "the policy of a manual drill has not expired"


def test_partition_is_refused_without_enforcement_label_or_permission(kube: Kube, target: FaultTarget) -> None:
    require_preconditions(context(kube), FAULT, target)
    kube.annotate("pods", "demo-0", {NOT_ENFORCED: "not enforced: no ptrace; sysctl -w x=0"})
    with pytest.raises(Refused, match="would be not enforced: no ptrace; sysctl -w x=0"):
        require_preconditions(context(kube), FAULT, target)
    assert NOT_ENFORCED == policies.ANNOTATION
    kube.annotate("pods", "demo-0", {NOT_ENFORCED: None})
    kube.label("pods", "demo-0", {POD_LABEL: None})
    (reason,) = FAULT.cluster_preconditions(context(kube), target)
    assert POD_LABEL in reason

    class NoDelete(Kube):
        def may(self, verb: str, resource: str, **_: Any) -> bool:
            return verb != "delete"

        def get(self, resource: str, name: str) -> Object:
            return pod(name)

    no_delete = FaultContext(ClusterHandle(NoDelete(None, NAMESPACE), "demo", login_as("root", "secret")), "drill-1")
    (reason,) = FAULT.cluster_preconditions(no_delete, target)
    assert "cannot delete networkpolicies" in reason


def test_partition_is_refused_if_another_policy_allows_traffic(kube: Kube, target: FaultTarget) -> None:
    """NetworkPolicies are additive, so an existing allow rule would leave the primary only partly isolated."""
    kube.label("pods", "demo-0", {"app": "db"})
    allow_all: list[Object] = [{}]
    for name, app, rules in (("deny", "db", []), ("others", "web", allow_all), ("lets-in", "db", allow_all)):
        spec = {"podSelector": {"matchLabels": {"app": app}}, "policyTypes": ["Ingress"], "ingress": rules}
        header = {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": name}}
        kube.create("networkpolicies", {**header, "spec": spec})
    (reason,) = FAULT.cluster_preconditions(context(kube), target)
    assert "by NetworkPolicy lets-in. Policies are additive" in reason


def test_removing_a_missing_policy_does_nothing(kube: Kube) -> None:
    with pytest.raises(NotFound):
        kube.get("networkpolicies", policy_name("drill-1"))
    assert partition.remove(kube, "drill-1") == [] and partition.policy_owners(kube) == []


def test_proof_requires_an_unreachable_member_with_the_same_process() -> None:
    m = story.measurement(
        injector_evidence="demo-0 (10.0.0.1:3306) accepts no new connections", injected_until=story.FAULT_AT + 1
    )
    whole = m.evidence()
    same = [sample for sample in m.members if sample.end < story.JOINING_AT]
    evidence = Evidence(
        story.FAULT_AT, [], same, [o for o in m.snapshots() if o.at < story.JOINING_AT], whole.injector_evidence, 5.0
    )
    found = FAULT.proof(m.target, evidence)
    assert found is not None and found.text.endswith("and the majority reports it as UNREACHABLE")
    assert story.FAULT_AT < found.at < found.seen_at and found.seen_at >= story.UNREACHABLE_AT
    assert FAULT.proof(m.target, replace(evidence, injector_evidence="")) is None
    early = [snapshot for snapshot in evidence.snapshots if snapshot.at < story.UNREACHABLE_AT]
    assert FAULT.proof(m.target, replace(evidence, snapshots=early)) is None, "the group has not detected the failure"
    responding = [sample for sample in same if sample.view is not None]
    assert FAULT.proof(m.target, replace(evidence, members=responding)) is None, "the server still responds"
    assert FAULT.proof(m.target, replace(evidence, members=m.members)) is None, "the server restarted"
    assert FAULT.proof(m.target, replace(evidence, pods=m.pods)) is None, "the container restarted"
