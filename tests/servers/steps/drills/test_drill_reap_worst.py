"""Tests of the reap step with deleted clusters, an API server outage, a concurrent reap and running pods."""

import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

from steps.clients.kube import cordon
from steps.cluster.locks import cluster_lock
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.core.errors import Temporary
from steps.core.polling import Clock, use_clock
from steps.drills.faults.fault import Fault, FaultContext
from steps.drills.faults.registry import FAULTS
from steps.orchestration.rollback import step as undo
from tests.help.local.apiserver import ApiServer
from tests.help.runbooks.reap import FAULT, drilled, noted, run
from tests.help.runbooks.reap import kube as kube  # Imported as a pytest fixture.


class CallbackFault(Fault):
    """A fault that calls a test-supplied callback when it is undone."""

    name = FAULT

    def __init__(self, meddle: Callable[[str], object]) -> None:
        self._meddle = meddle

    def undo(self, context: FaultContext, before: dict[str, Any]) -> list[str]:
        self._meddle(context.cluster.name)
        return ["something"]


def test_reap_continues_if_a_cluster_is_deleted_meanwhile(kube: Kube, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("a", "b", "c"):
        drilled(kube, name)

    def delete(cluster: str) -> None:
        if cluster == "a":
            kube.delete("innodbclusters", "a")
            kube.delete("innodbclusters", "b")

    monkeypatch.setitem(FAULTS, FAULT, CallbackFault(delete))
    run()
    assert noted(kube) == [] and [c["metadata"]["name"] for c in kube.all("innodbclusters")] == ["c"]
    assert run() == 0


@pytest.mark.usefixtures("fast_clock")
def test_api_server_outage_during_reap_is_temporary(
    kube: Kube, own_api: ApiServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    drilled(kube, "a")
    drilled(kube, "b")
    monkeypatch.setitem(FAULTS, FAULT, CallbackFault(lambda cluster: own_api.stop()))
    with pytest.raises(Temporary):
        run()
    own_api.start()
    assert sorted(set(noted(kube))) == ["drill-of-a", "drill-of-b"]
    with pytest.raises(Temporary):
        undo.roll_back_run.function(namespace="tiphys", cluster="a", workflow="drill-of-a", keep_ledger=False)
    own_api.start()
    monkeypatch.setitem(FAULTS, FAULT, CallbackFault(lambda cluster: None))
    undo.roll_back_run.function(namespace="tiphys", cluster="a", workflow="drill-of-a", keep_ledger=False)
    assert set(noted(kube)) == {"drill-of-b"}
    assert run() == 1 and noted(kube) == []


def test_two_concurrent_reaps_both_succeed(kube: Kube, monkeypatch: pytest.MonkeyPatch) -> None:
    both = threading.Barrier(2, timeout=120)
    for name in ("a", "b"):
        drilled(kube, name)
        node = f"node-{name}"
        kube.create("nodes", {"apiVersion": "v1", "kind": "Node", "metadata": {"name": node}})
        cordon.cordon(kube, node, cordon.Cordon(f"drill-of-{name}", "tiphys", cluster_lock.now()))
    monkeypatch.setitem(FAULTS, FAULT, CallbackFault(lambda cluster: both.wait()))
    with ThreadPoolExecutor(2) as pool:
        assert all(future.result(60) >= 2 for future in [pool.submit(run), pool.submit(run)])
    assert noted(kube) == [] and cordon.cordons_of_namespace(kube) == []
    assert not any(cordon.is_cordoned(node) for node in kube.all("nodes"))


def test_unexpected_error_does_not_block_other_clusters(kube: Kube, monkeypatch: pytest.MonkeyPatch) -> None:
    def crash(cluster: str) -> None:
        if cluster == "a":
            raise KeyError("of a bug")

    monkeypatch.setitem(FAULTS, FAULT, CallbackFault(crash))
    for name in ("a", "b"):
        drilled(kube, name)
    with pytest.raises(KeyError, match="of a bug"):
        run()
    assert set(noted(kube)) == {"drill-of-a"}


def test_slow_reap_keeps_the_lock_of_the_next_drill(kube: Kube, monkeypatch: pytest.MonkeyPatch) -> None:
    drilled(kube, "a")

    def another(cluster: str) -> None:
        """Simulate another process that releases the cluster lock, and a new drill that then acquires it."""
        cluster_lock.release(ClusterHandle(kube, "a"), "drill-of-a")
        cluster_lock.acquire(
            ClusterHandle(kube, "a"), cluster_lock.ClusterLock("the-next", "crash", cluster_lock.now())
        )

    monkeypatch.setitem(FAULTS, FAULT, CallbackFault(another))
    run()
    assert noted(kube) == ["the-next", "the-next"]


def test_drill_undone_while_reap_waits_is_not_undone_again(kube: Kube, monkeypatch: pytest.MonkeyPatch) -> None:
    """Undoing a drill twice could cancel the next drill's fault, such as a new freeze of the same process."""
    drilled(kube, "a")
    undone: list[str] = []
    monkeypatch.setitem(FAULTS, FAULT, CallbackFault(undone.append))

    def wait(kube: Kube, workflows: object) -> None:
        cluster_lock.release(ClusterHandle(kube, "a"), "drill-of-a")
        cluster_lock.acquire(ClusterHandle(kube, "a"), cluster_lock.ClusterLock("the-next", FAULT, cluster_lock.now()))

    monkeypatch.setattr("steps.runbooks.reap.step.wait_for_pods", wait)
    run()
    assert undone == [] and noted(kube) == ["the-next", "the-next"]


def test_reap_waits_for_running_step_pods(kube: Kube, monkeypatch: pytest.MonkeyPatch) -> None:
    drilled(kube, "a")
    labels = {"workflows.argoproj.io/workflow": "drill-of-a"}
    spec = {"containers": [{"name": "main", "image": "localhost/host:1"}]}
    kube.create(
        "pods", {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "step", "labels": labels}, "spec": spec}
    )
    kube.patch("pods", "step", {"status": {"phase": "Running"}}, subresource="status")
    seen: list[str] = []

    def record_phase(cluster: str) -> None:
        seen.append(str(kube.get("pods", "step")["status"]["phase"]))

    class EndsStepOnSleep(Clock):
        def sleep(self, seconds: float) -> None:
            kube.patch("pods", "step", {"status": {"phase": "Failed"}}, subresource="status")

    monkeypatch.setitem(FAULTS, FAULT, CallbackFault(record_phase))
    with use_clock(EndsStepOnSleep()):
        run()
    assert seen == ["Failed"] and noted(kube) == []


def test_failed_uncordon_does_not_block_other_nodes(kube: Kube, monkeypatch: pytest.MonkeyPatch) -> None:
    drilled(kube, "a")
    for node in ("node-a", "node-b"):
        kube.create("nodes", {"apiVersion": "v1", "kind": "Node", "metadata": {"name": node}})
        cordon.cordon(kube, node, cordon.Cordon("drill-of-a", "tiphys", cluster_lock.now()))
    release = cordon.release

    def busy(kube: Kube, name: str, workflow: str) -> str:
        if name == "node-a":
            raise Temporary("others kept writing to it")
        return release(kube, name, workflow)

    monkeypatch.setattr(cordon, "release", busy)
    monkeypatch.setitem(FAULTS, FAULT, CallbackFault(lambda cluster: None))
    with pytest.raises(Temporary, match="kept writing"):
        run()
    assert noted(kube) == []
    assert [cordon.is_cordoned(node) for node in kube.all("nodes")] == [True, False]
