"""Tests of the reap step with several clusters, against a real API server."""

from typing import Any

import pytest

from steps.clients.kube import cordon
from steps.cluster.locks import cluster_lock, journal
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.core.errors import BadParameters, StepError
from steps.orchestration.rollback import step as undo
from steps.runbooks.reap.step import reap
from tests.help.drills.journal import make_book
from tests.help.server_fixtures import own_kube as own_kube  # Imported as a pytest fixture.


def make_cluster(kube: Kube, name: str) -> None:
    spec = {"secretName": "gone", "instances": 3}
    manifest = {"apiVersion": "mysql.oracle.com/v2", "kind": "InnoDBCluster", "metadata": {"name": name}, "spec": spec}
    kube.create("innodbclusters", manifest)


def test_failed_undo_keeps_its_lock_and_other_clusters_are_reaped(kube: Kube) -> None:
    make_book(kube)
    frozen = frozen_pod(kube, "a-0")
    for name, fault, before in (("a", "freeze", frozen), ("b", "of-a-later-version", {})):
        make_cluster(kube, name)
        cluster_lock.acquire(
            ClusterHandle(kube, name), cluster_lock.ClusterLock(f"gone-{name}", fault, cluster_lock.now(), before)
        )
    with pytest.raises(StepError, match="a-0"):
        reap.function(namespace="tiphys")
    assert cluster_lock.read(kube.cluster("a")) is not None, "the container was unreachable"
    assert cluster_lock.read(kube.cluster("b")) is None
    assert [(entry.cluster, entry.lock.workflow) for entry in journal.entries(kube)] == [("a", "gone-a")]


def frozen_pod(kube: Kube, name: str) -> dict[str, Any]:
    """Create a pod that no kubelet runs, so that exec fails. Return the state that the `freeze` fault would save."""
    containers = [{"name": "mysql", "image": "localhost/host:1"}]
    manifest = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": {"containers": containers}}
    uid = kube.create("pods", manifest)["metadata"]["uid"]
    status = {"containerStatuses": [{"name": "mysql", "containerID": "c1", "restartCount": 0}]}
    kube.patch("pods", name, {"status": status}, subresource="status")
    return {"primary": name, "uid": uid, "container": "c1", "process": {"pid": 7, "started": 1}}


def test_drill_is_undone_without_the_cluster_secret(kube: Kube) -> None:
    """Undoing a drill needs no password. If it did, deleting the Secret would leave the cluster locked forever."""
    make_book(kube)
    for run, fault in (("a", "freeze"), ("b", "partition")):
        make_cluster(kube, run)
        cluster_lock.acquire(
            ClusterHandle(kube, run), cluster_lock.ClusterLock(f"gone-{run}", fault, cluster_lock.now())
        )
    reap.function(namespace="tiphys")
    assert [cluster_lock.read(kube.cluster(name)) for name in ("a", "b")] == [None, None] and journal.entries(
        kube
    ) == []


@pytest.mark.variation
@pytest.mark.parametrize(
    "corrupt", ['{"workflow": ["x"]}', '{"workflow": "x", "fault": []}', '["x"]', "7", '"workflow"']
)
def test_corrupt_lock_does_not_block_reaping(kube: Kube, corrupt: str) -> None:
    make_book(kube)
    for name in ("a", "b"):
        make_cluster(kube, name)
    cluster_lock.acquire(ClusterHandle(kube, "b"), cluster_lock.ClusterLock("gone-b", "crash", cluster_lock.now()))
    kube.annotate("innodbclusters", "a", {cluster_lock.ANNOTATION: corrupt})
    kube.patch("configmaps", journal.JOURNAL_CONFIGMAP, {"data": {"gone-c": corrupt}})
    kube.create("nodes", {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n"}})
    kube.annotate("nodes", "n", {cordon.ANNOTATION: '{"workflow": [], "namespace": "tiphys", "since": ""}'})
    reap.function(namespace="tiphys")
    assert [cluster_lock.read(kube.cluster(name)) for name in ("a", "b")] == [None, None] and journal.entries(
        kube
    ) == []
    assert cordon.read(kube.get("nodes", "n")) == cordon.Cordon("", "", "", before=True)


def test_drill_of_a_deleted_cluster_is_undone_from_the_journal(kube: Kube) -> None:
    """Both `reap` and the exit handler can undo a drill, but `reap` skips drills that are still running."""
    make_book(kube)
    for run, workflow in (("drill-1", "Running"), ("drill-2", "Succeeded")):
        node = f"node-of-{run}"
        kube.create("nodes", {"apiVersion": "v1", "kind": "Node", "metadata": {"name": node}})
        make_cluster(kube, run)
        manifest = {"apiVersion": "argoproj.io/v1alpha1", "kind": "Workflow", "metadata": {"name": run}, "spec": {}}
        kube.create("workflows", manifest)
        kube.patch("workflows", run, {"status": {"phase": workflow}})
        cluster_lock.acquire(ClusterHandle(kube, run), cluster_lock.ClusterLock(run, "drain-node", cluster_lock.now()))
        cordon.cordon(kube, node, cordon.Cordon(run, "tiphys", cluster_lock.now()))
        kube.delete("innodbclusters", run)
    assert reap.function(namespace="tiphys").reaped == 2, "the cordon and the journal entry"
    assert [entry.lock.workflow for entry in journal.entries(kube)] == ["drill-1"]
    assert [cordon.is_cordoned(node) for node in kube.all("nodes")] == [True, False]
    for _ in range(2):
        undo.roll_back_run.function(namespace="tiphys", cluster="drill-1", workflow="drill-1", keep_ledger=False)
        assert journal.entries(kube) == [] and not any(cordon.is_cordoned(node) for node in kube.all("nodes"))


def test_lock_requires_the_journal_and_corrupt_entries_are_removed(kube: Kube) -> None:
    make_cluster(kube, "demo")
    with pytest.raises(BadParameters, match="tiphys-drills.*manifests"):
        cluster_lock.acquire(
            ClusterHandle(kube, "demo"), cluster_lock.ClusterLock("drill-1", "crash", cluster_lock.now())
        )
    assert cluster_lock.read(kube.cluster("demo")) is None
    make_book(kube)
    kube.patch(
        "configmaps", journal.JOURNAL_CONFIGMAP, {"data": {"drill-2": "{", "drill-3": '{"cluster": 1, "before": []}'}}
    )
    assert reap.function(namespace="tiphys").reaped == 2
    assert journal.entries(kube) == []
