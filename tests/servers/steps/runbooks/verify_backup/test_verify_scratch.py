"""Tests of scratch clusters on a real API server: their ownership, the settings that they copy, and their removal."""

import threading
from collections.abc import Iterator

import pytest

from steps.backups.binlogs.impact.checks import TransactionRefused
from steps.backups.scratch import cluster as verify_scratch
from steps.backups.scratch.cluster import LABEL, create_or_resume, orphans, remove, scratch_cluster, scratch_name
from steps.clients.kube.quantities import amount
from steps.clients.kube.workflows import OVER
from steps.cluster.health.storage import judge_claim_sizes
from steps.cluster.locks import journal
from steps.cluster.locks.cluster_lock import ClusterLock
from steps.cluster.locks.journal import JOURNAL_CONFIGMAP
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.operator.data_volumes import size_in_spec, size_request
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster
from steps.core.errors import Refused, Temporary, TimedOut, VerdictInvalid
from steps.core.parameters import CLUSTER_NAME
from steps.orchestration.verification.server_failure import watching_server
from steps.runbooks.reap import step as reaping
from steps.runbooks.reap.step import reap
from tests.help.backups.scratch import NAMESPACE, claim, order, workflow
from tests.help.drills.journal import make_book
from tests.help.local.apiserver import ApiServer


@pytest.fixture
def kube(api: ApiServer) -> Iterator[Kube]:
    """A client for a namespace that has only the cluster `demo`."""
    with api.connect(NAMESPACE) as client:
        make_book(client)
        request = ClusterRequest(3, 2, version="9.7.1", mycnf="max_connections=77", storage="9Gi")
        client.create("innodbclusters", new_cluster("demo", request))
        yield client
        clear(client)


def clear(kube: Kube) -> None:
    kube.patch("configmaps", JOURNAL_CONFIGMAP, {"data": None})
    for resource in ("innodbclusters", "secrets", "persistentvolumeclaims", "workflows", "pods"):
        for found in kube.all(resource):
            if found["metadata"].get("finalizers"):
                kube.patch(resource, found["metadata"]["name"], {"metadata": {"finalizers": []}})
            if kube.find(resource, found["metadata"]["name"]):
                kube.delete(resource, found["metadata"]["name"], grace_seconds=0)


def names(kube: Kube, resource: str) -> set[str]:
    return {str(found["metadata"]["name"]) for found in kube.all(resource)}


@pytest.mark.parametrize("cluster", ["a", "demo", "shop-of-the-north-sea", "fourteen-chars-and", "x" * 28])
def test_scratch_name_is_valid_and_unique_per_workflow(cluster: str) -> None:
    created = {scratch_name(cluster, f"verify-{number}") for number in range(50)}
    assert len(created) == 50 and scratch_name(cluster, "w") == scratch_name(cluster, "w")
    for name in created:
        assert CLUSTER_NAME.convert(name, None, None) == name and "--" not in name


def test_scratch_cluster_copies_source_spec_and_is_owned_by_workflow(kube: Kube) -> None:
    uid = workflow(kube, "verify-1")
    kube.patch("innodbclusters", "demo", {"metadata": {"labels": {"tiphys.dev/binlogs": "on"}}})
    created = create_or_resume(kube, order(servers=2), "verify-1")
    spec, metadata = created["spec"], created["metadata"]
    assert (spec["version"], spec["mycnf"]) == ("9.7.1", "[mysqld]\nmax_connections=77\n")
    assert spec["datadirVolumeClaimTemplate"]["resources"]["requests"]["storage"] == "9Gi"
    assert (spec["instances"], spec["router"]["instances"]) == (2, 0)
    assert spec["secretName"] == f"{metadata['name']}-root" != "demo-root"
    assert metadata["labels"][LABEL] == "verify-1" and metadata["labels"]["tiphys.dev/drills"] == "forbidden"
    assert not {"tiphys.dev/backups", "tiphys.dev/binlogs"} & set(metadata["labels"])
    (owner,) = metadata["ownerReferences"]
    assert (owner["kind"], owner["name"], owner["uid"]) == ("Workflow", "verify-1", uid)
    (owner,) = kube.get("secrets", spec["secretName"])["metadata"]["ownerReferences"]
    assert owner["uid"] == uid
    again = create_or_resume(kube, order(servers=2), "verify-1")
    assert again["metadata"]["uid"] == metadata["uid"], "a retry of the step must reuse the cluster"


def test_scratch_cluster_can_be_created_without_the_source_cluster(kube: Kube) -> None:
    created = scratch_cluster("verify-x-1", "w", None, None, order("gone"), stored=None, profiles=None)
    assert "version" not in created["spec"] and "ownerReferences" not in created["metadata"]
    of_the_backup = scratch_cluster(
        "verify-x-1", "w", None, None, order("gone", server_version="9.7.4-commercial"), stored=None, profiles=None
    )
    assert of_the_backup["spec"]["version"] == "9.7.4"
    assert create_or_resume(kube, order("gone", "by-hand"), "by-hand")["metadata"]["name"] == scratch_name(
        "gone", "by-hand"
    )


def test_unrelated_cluster_with_scratch_name_is_refused_and_kept(kube: Kube) -> None:
    taken = scratch_name("demo", "verify-2")
    kube.create("innodbclusters", new_cluster(taken, ClusterRequest(1, 0)))
    with pytest.raises(Refused, match="is not this run's scratch cluster"):
        create_or_resume(kube, order(workflow="verify-2"), "verify-2")
    assert remove(kube, taken, "verify-2") is False
    assert not kube.get("innodbclusters", taken)["metadata"].get("deletionTimestamp")


def test_remove_deletes_only_the_scratch_cluster_and_its_resources(kube: Kube) -> None:
    workflow(kube, "verify-1")
    name = str(create_or_resume(kube, order(), "verify-1")["metadata"]["name"])
    for volume in (
        f"datadir-{name}-0",
        f"datadir-{name}-1",
        "datadir-demo-0",
        f"datadir-{name}-x-0",
        f"other-{name}-0",
    ):
        claim(kube, volume)
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "demo-root"}}
    kube.create("secrets", secret)
    assert remove(kube, name, "verify-1") is True
    assert names(kube, "innodbclusters") == {"demo"} and "demo-root" in names(kube, "secrets")
    assert f"{name}-root" not in names(kube, "secrets")
    assert names(kube, "persistentvolumeclaims") == {"datadir-demo-0", f"datadir-{name}-x-0", f"other-{name}-0"}
    assert remove(kube, name, "verify-1") is False, "removing a missing cluster must not fail"


def test_remove_clears_the_finalizer_of_earlier_releases(kube: Kube) -> None:
    created = create_or_resume(kube, order(workflow="verify-old"), "verify-old")
    kube.patch("innodbclusters", created["metadata"]["name"], {"metadata": {"finalizers": ["tiphys.dev/scratch"]}})
    assert remove(kube, created["metadata"]["name"], "verify-old")
    assert kube.find("innodbclusters", created["metadata"]["name"]) is None


@pytest.mark.usefixtures("fast_clock")
def test_volumes_are_deleted_only_after_the_pods(kube: Kube) -> None:
    name = str(create_or_resume(kube, order(), "verify-1")["metadata"]["name"])
    claim(kube, f"datadir-{name}-0")
    labels = {"mysql.oracle.com/cluster": name, "component": "mysqld"}
    fields = {"name": f"{name}-0", "labels": labels}
    containers = [{"name": "main", "image": "localhost/host:1"}]
    kube.create("pods", {"apiVersion": "v1", "kind": "Pod", "metadata": fields, "spec": {"containers": containers}})
    with pytest.raises(Temporary, match="1 pods of cluster"):
        remove(kube, name, "verify-1", seconds=0.2)
    assert name not in names(kube, "innodbclusters")
    assert f"datadir-{name}-0" in names(kube, "persistentvolumeclaims")
    kube.delete("pods", f"{name}-0", grace_seconds=0)
    assert remove(kube, name, "verify-1") is True
    assert names(kube, "persistentvolumeclaims") == set() and name not in names(kube, "innodbclusters")


def test_reap_removes_only_clusters_of_deleted_or_finished_workflows(kube: Kube) -> None:
    for run, phase in (("verify-1", "Running"), ("verify-2", "Failed"), ("verify-3", "")):
        workflow(kube, run, phase)
        create_or_resume(kube, order(workflow=run), run)
    create_or_resume(kube, order(workflow="verify-4"), "verify-4")  # This cluster's Workflow does not exist.
    clusters = kube.clusters()
    phases = {"verify-1": "Running", "verify-2": "Failed", "verify-3": ""}
    gone = {scratch_name("demo", "verify-2"), scratch_name("demo", "verify-4")}
    assert {name for name, _ in orphans(clusters, phases, OVER)} == gone
    assert reap.function(namespace=NAMESPACE).reaped == 2
    kept = {scratch_name("demo", "verify-1"), scratch_name("demo", "verify-3")}
    assert names(kube, "innodbclusters") == {"demo", *kept}
    assert names(kube, "secrets") == {f"{name}-root" for name in kept}


def test_cluster_with_copied_scratch_labels_is_not_removed(kube: Kube) -> None:
    created = create_or_resume(kube, order(workflow="verify-5"), "verify-5")
    mine = {**created, "metadata": {"name": "mine", "labels": created["metadata"]["labels"]}}
    kube.create("innodbclusters", mine)
    claim(kube, "datadir-mine-0")
    assert remove(kube, "mine", "verify-5") is False
    assert reap.function(namespace=NAMESPACE).reaped == 1
    assert names(kube, "innodbclusters") == {"demo", "mine"}
    assert names(kube, "persistentvolumeclaims") == {"datadir-mine-0"}


@pytest.mark.usefixtures("fast_clock")
def test_reap_continues_after_a_cluster_that_cannot_be_removed(kube: Kube, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(reaping, "SCRATCH_TIMEOUT", 0.2)
    created = sorted(
        str(create_or_resume(kube, order(workflow=run), run)["metadata"]["name"]) for run in ("verify-1", "verify-2")
    )
    labels = {"mysql.oracle.com/cluster": created[0], "component": "mysqld"}
    containers = [{"name": "main", "image": "localhost/host:1"}]
    fields = {"name": f"{created[0]}-0", "labels": labels}
    kube.create("pods", {"apiVersion": "v1", "kind": "Pod", "metadata": fields, "spec": {"containers": containers}})
    with pytest.raises(Temporary, match=rf"1 pods of cluster {created[0]}"):
        reap.function(namespace=NAMESPACE)
    assert names(kube, "innodbclusters") == {"demo"}
    assert [entry.cluster for entry in journal.entries(kube)] == [created[0]], "the entry must remain for the next reap"


def test_volumes_are_removed_if_only_the_journal_entry_remains(kube: Kube) -> None:
    """Deleting the Workflow garbage-collects the scratch cluster and its Secret, but leaves the volume claims."""
    created = {
        run: str(create_or_resume(kube, order(workflow=run), run)["metadata"]["name"])
        for run in ("verify-1", "verify-2")
    }
    workflow(kube, "verify-2")
    for name in created.values():
        claim(kube, f"datadir-{name}-0")
        kube.patch("innodbclusters", name, {"metadata": {"finalizers": ["mysql.oracle.com/cluster"]}})
        kube.patch("innodbclusters", name, {"metadata": {"finalizers": []}})
        kube.delete("innodbclusters", name)
        kube.delete("secrets", f"{name}-root")
    others = {"datadir-verify-mine-0", "datadir-verify-demo-abcdef-0", "datadir-demo-0"}
    for name in others:
        claim(kube, name)
    assert reap.function(namespace=NAMESPACE).reaped == 1
    assert names(kube, "persistentvolumeclaims") == {*others, f"datadir-{created['verify-2']}-0"}
    assert [entry.lock.workflow for entry in journal.entries(kube)] == ["verify-2"], "verify-2 is still running"
    verify_scratch.verify_remove.function(namespace=NAMESPACE, cluster="demo", workflow="verify-2")
    assert names(kube, "persistentvolumeclaims") == others and journal.entries(kube) == []


def test_stale_journal_entry_does_not_affect_new_cluster_of_same_name(kube: Kube) -> None:
    name = str(create_or_resume(kube, order(), "verify-1")["metadata"]["name"])
    remove(kube, name, "verify-1")
    journal.add(ClusterHandle(kube, name), ClusterLock("verify-1", verify_scratch.NAME, ""))
    kube.create("innodbclusters", new_cluster(name, ClusterRequest(1, 0)))
    claim(kube, f"datadir-{name}-0")
    reap.function(namespace=NAMESPACE)
    assert name in names(kube, "innodbclusters") and names(kube, "persistentvolumeclaims") == {f"datadir-{name}-0"}
    assert journal.entries(kube) == []


def test_reap_waits_for_the_grace_period_of_pods(kube: Kube, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(reaping, "SCRATCH_TIMEOUT", 0.2)
    name = str(create_or_resume(kube, order(), "verify-1")["metadata"]["name"])
    fields = {"name": f"{name}-0", "labels": {"mysql.oracle.com/cluster": name, "component": "mysqld"}}
    spec = {"containers": [{"name": "main", "image": "localhost/host:1"}], "nodeName": "n"}
    kube.create("pods", {"apiVersion": "v1", "kind": "Pod", "metadata": fields, "spec": spec})
    kube.delete("pods", f"{name}-0", grace_seconds=120)
    stopped = threading.Timer(1.5, lambda: kube.delete("pods", f"{name}-0", grace_seconds=0))
    stopped.start()
    assert reap.function(namespace=NAMESPACE).reaped == 1
    stopped.join()
    assert names(kube, "innodbclusters") == {"demo"}


def test_exit_handler_finds_scratch_cluster_by_workflow_name(kube: Kube) -> None:
    name = str(create_or_resume(kube, order(workflow="verify-7"), "verify-7")["metadata"]["name"])
    verify_scratch.verify_remove.function(namespace=NAMESPACE, cluster="demo", workflow="verify-8")
    assert name in names(kube, "innodbclusters")
    verify_scratch.verify_remove.function(namespace=NAMESPACE, cluster="demo", workflow="verify-7")
    assert name not in names(kube, "innodbclusters") and f"{name}-root" not in names(kube, "secrets")


def sized_claim(name: str, requested: str, capacity: str = "") -> dict:
    claim = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": f"datadir-{name}"}}
    spec = {"accessModes": ["ReadWriteOnce"], **size_request(requested)}
    return claim | {"spec": spec, "status": {"capacity": {"storage": capacity or requested}}}


def test_scratch_volume_follows_the_largest_claim_and_advises_more_when_full(kube: Kube) -> None:
    for name, size in {"demo-0": "9Gi", "demo-1": "60Gi", "demo-3": "1Ti", "demo-x-0": "1Ti"}.items():
        kube.create("persistentvolumeclaims", sized_claim(name, size))
    assert size_in_spec(create_or_resume(kube, order(), "verify-1")) == "60Gi"
    with pytest.raises(VerdictInvalid) as caught, watching_server(kube, order(), ""):
        raise TransactionRefused("a:1", 1114, "The table is full")
    advice = caught.value.advice[0]
    assert (advice.runbook, advice.parameters) == ("resize-storage", {"cluster": "demo", "storage": "100Gi"})


def test_crash_loop_counts_against_the_backup_unless_the_volume_is_full(kube: Kube, monkeypatch) -> None:
    create_or_resume(kube, order(), "verify-1")
    status = {"name": "mysql", "restartCount": 5, "lastState": {"terminated": {"exitCode": 2}}}
    pod = {"metadata": {"name": "scratch-0"}, "status": {"containerStatuses": [status]}}
    monkeypatch.setattr(kube, "servers", lambda _: [pod])

    monkeypatch.setattr(kube, "log", lambda *_, **__: "[ERROR] [MY-011906] [InnoDB] Database page corruption on disk")
    with pytest.raises(TimedOut), watching_server(kube, order(), ""):
        raise TimedOut("The server has not started.")

    full = "[ERROR] [MY-012592] [InnoDB] Operating system error number 28 in a file operation."
    monkeypatch.setattr(kube, "log", lambda *_, previous, **__: full if previous else "")
    with pytest.raises(VerdictInvalid) as caught, watching_server(kube, order(), ""):
        raise TimedOut("The server has not started.")
    assert caught.value.advice[0].runbook == "resize-storage"


def test_check_reports_only_claims_that_have_really_grown() -> None:
    cluster = new_cluster("demo", ClusterRequest(3, 2, storage="9Gi"))
    assert not judge_claim_sizes(cluster, [sized_claim("demo-0", "9Gi", "10Gi"), sized_claim("demo-1", "9Ti", "9Gi")])
    for size in ("50Gi", "50e9", "50000000000", "10844792422400m"):
        (finding,) = judge_claim_sizes(cluster, [sized_claim("demo-0", size)])
        assert amount(finding.advice[0].parameters["storage"]) >= amount(size)
