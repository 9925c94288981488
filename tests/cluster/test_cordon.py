"""Tests of cordon ownership on real nodes, and of cordon cleanup by `reap` and the exit handler."""

import subprocess
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import pytest

from steps.clients.kube import cordon
from steps.clients.kube.errors import Forbidden
from steps.cluster.locks import cluster_lock
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.resource import Cluster
from steps.core.errors import Refused
from steps.drills.faults.drain.fault import NAME, uncordon_all
from steps.orchestration.rollback.step import roll_back_run
from steps.runbooks.reap.step import reap
from tests.cluster.real import NAMESPACE, Real


def note(workflow: str) -> cordon.Cordon:
    return cordon.Cordon(workflow, NAMESPACE, cluster_lock.now())


def state(real: Real, node: str) -> tuple[bool, str]:
    found = real.get("nodes", node)
    annotation = cordon.read(found)
    return cordon.is_cordoned(found), annotation.workflow if annotation else ""


def test_cordon_records_its_owner_and_is_released_once(real: Real, drains: Kube, drained_node: str, run: str) -> None:
    assert not cordon.cordon(drains, drained_node, note(run)).before
    assert state(real, drained_node) == (True, run)
    taints = [taint["key"] for taint in real.get("nodes", drained_node)["spec"]["taints"]]
    assert "node.kubernetes.io/unschedulable" in taints, "the node lacks the unschedulable taint"
    assert uncordon_all(drains, run) == [f"node {drained_node}: uncordoned"]
    assert uncordon_all(drains, run) == [] and cordon.release(drains, drained_node, run) == ""
    assert state(real, drained_node) == (False, "")


def test_manually_cordoned_node_stays_cordoned(real: Real, drains: Kube, drained_node: str, run: str) -> None:
    real.kubectl("cordon", drained_node)
    try:
        assert cordon.cordon(drains, drained_node, note(run)).before
        assert cordon.cordon(drains, drained_node, note(run)).before, "a retried step must keep the original state"
        assert uncordon_all(drains, run) == [f"node {drained_node}: stays cordoned, as it was before the drill"]
        assert state(real, drained_node) == (True, "")
    finally:
        real.kubectl("uncordon", drained_node)


def test_node_uncordoned_during_the_drill_stays_uncordoned(
    real: Real, drains: Kube, drained_node: str, run: str
) -> None:
    real.kubectl("cordon", drained_node)
    cordon.cordon(drains, drained_node, note(run))
    real.kubectl("uncordon", drained_node)
    assert uncordon_all(drains, run) and state(real, drained_node) == (False, "")


def test_only_one_of_two_concurrent_drains_gets_the_node(real: Real, drains: Kube, drained_node: str, run: str) -> None:
    """While the two drains compete, a third client keeps updating the Node object, as a kubelet does."""
    mine, other = f"{run}-a", f"{run}-b"
    writing = "import subprocess, sys\nwhile True: subprocess.run(sys.argv[1:], check=True, capture_output=True)\n"
    command = ["kubectl", f"--kubeconfig={real.kubeconfig}", "annotate", "node", drained_node, "--overwrite"]
    for _ in range(5):
        with subprocess.Popen([sys.executable, "-c", writing, *command, "tiphys.dev/e2e=written"]) as busy:
            try:
                with ThreadPoolExecutor(2) as pool:
                    futures = [pool.submit(cordon.cordon, drains, drained_node, note(name)) for name in (mine, other)]
                    errors = [future.exception(60) for future in futures]
            finally:
                busy.terminate()
        (refused,) = [error for error in errors if error is not None]
        winner = mine if errors[0] is None else other
        assert isinstance(refused, Refused) and winner in str(refused)
        assert state(real, drained_node) == (True, winner)
        assert uncordon_all(drains, other if winner == mine else mine) == [], "the loser released the winner's cordon"
        assert uncordon_all(drains, winner) == [f"node {drained_node}: uncordoned"]
    real.kubectl("annotate", "node", drained_node, "tiphys.dev/e2e-")


def test_reap_releases_cordons_and_locks_of_ended_runs_only(
    real: Real, connect_as: Callable[[str], Kube], drained_node: str, nodes: list[str], cluster: str, run: str
) -> None:
    kube = connect_as("tiphys-drains")
    cluster_lock.acquire(
        ClusterHandle(kube, cluster), cluster_lock.ClusterLock(run, NAME, cluster_lock.now(), {"node": drained_node})
    )
    cordon.cordon(kube, drained_node, note(run))
    alive = f"{run}-alive"
    meta = {"name": alive, "namespace": NAMESPACE}
    spec = {"entrypoint": "x", "templates": [{"name": "x", "suspend": {}}]}
    real.apply({"apiVersion": "argoproj.io/v1alpha1", "kind": "Workflow", "metadata": meta, "spec": spec})
    cordon.cordon(kube, nodes[1], note(alive))
    try:
        connect_as("tiphys-reap")
        assert reap.function(namespace=NAMESPACE).reaped >= 1
        assert state(real, drained_node) == (False, "") and state(real, nodes[1]) == (True, alive)
        assert cluster_lock.read(Cluster(real.get("innodbclusters", cluster))) is None
    finally:
        real.kubectl("delete", "workflow", alive, "-n", NAMESPACE)
        reap.function(namespace=NAMESPACE)
    assert state(real, nodes[1]) == (False, "")
    assert reap.function(namespace=NAMESPACE).reaped == 0


def test_exit_handler_undoes_only_its_own_run_and_is_idempotent(
    real: Real, drains: Kube, drained_node: str, cluster: str, run: str
) -> None:
    cluster_lock.acquire(
        ClusterHandle(drains, cluster), cluster_lock.ClusterLock(run, NAME, cluster_lock.now(), {"node": drained_node})
    )
    cordon.cordon(drains, drained_node, note(run))
    roll_back_run.function(namespace=NAMESPACE, cluster=cluster, workflow="another", keep_ledger=True)
    assert state(real, drained_node) == (True, run)
    for _ in range(2):
        roll_back_run.function(namespace=NAMESPACE, cluster=cluster, workflow=run, keep_ledger=True)
        assert (
            state(real, drained_node) == (False, "")
            and cluster_lock.read(Cluster(real.get("innodbclusters", cluster))) is None
        )


def test_cordon_without_node_permissions_is_forbidden(
    real: Real, connect_as: Callable[[str], Kube], drained_node: str, cluster: str, run: str
) -> None:
    runbooks = connect_as("tiphys-runbooks")
    with pytest.raises(Forbidden, match="nodes"):
        cordon.cordon(runbooks, drained_node, note(run))
    assert state(real, drained_node) == (False, "")
