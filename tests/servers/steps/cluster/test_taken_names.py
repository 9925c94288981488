"""Tests that no cluster takes over or stops another workload's objects, on an API server without controllers."""

import pytest

from steps.backups.scratch.cluster import create_or_resume, remove
from steps.clients.kube.errors import Forbidden
from steps.cluster.locks import journal
from steps.cluster.model.client import CLUSTER_LABEL, CLUSTERS, Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.spec import taken_names
from steps.cluster.model.spec.creation import plan_cluster
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster
from steps.cluster.operations.creation import rejection
from steps.cluster.operations.creation.startup import StartupProblem, correction_advice, read_obstacles
from steps.core.errors import Refused, Temporary
from steps.orchestration.diagnosis.causes import startup_obstacles
from steps.orchestration.diagnosis.deleted import deleted_cluster
from steps.runbooks.deploy_cluster.step import DeployOptions, create_or_update, deploy_cluster
from steps.runbooks.resize_storage.claims import read_claims
from steps.runbooks.scale_cluster import step as scale_cluster
from tests.help.backups.scratch import order
from tests.help.cluster.profiles import set_profiles
from tests.help.drills.journal import make_book

REQUEST = ClusterRequest(3, 2)
POD = {"containers": [{"name": "app", "image": "app"}]}
LABELS = {"app": "other"}
WORKLOAD = {"selector": {"matchLabels": LABELS}, "template": {"metadata": {"labels": LABELS}, "spec": POD}}
RBAC = "rbac.authorization.k8s.io"
OBJECTS = {
    "StatefulSet": {"apiVersion": "apps/v1", "spec": WORKLOAD},
    "Deployment": {"apiVersion": "apps/v1", "spec": WORKLOAD},
    "Service": {"spec": {"selector": LABELS, "ports": [{"port": 80}]}},
    "Pod": {"spec": POD},
    "PodDisruptionBudget": {"apiVersion": "policy/v1", "spec": {"maxUnavailable": 1}},
    "RoleBinding": {"apiVersion": f"{RBAC}/v1", "roleRef": {"apiGroup": RBAC, "kind": "Role", "name": "app"}},
    "PersistentVolumeClaim": {
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}, "volumeName": "v"}
    },
    "ConfigMap": {},
    "Secret": {},
    "ServiceAccount": {},
}
GONE = {"apiVersion": "mysql.oracle.com/v2", "kind": "InnoDBCluster", "name": "shop", "uid": "gone"}


@pytest.fixture(autouse=True)
def empty_namespace(kube):
    yield
    for resource in (CLUSTERS, *(f"{kind.lower()}s" for kind in OBJECTS)):
        for found in kube.all(resource):
            kube.patch(resource, found["metadata"]["name"], {"metadata": {"finalizers": []}})
            kube.delete(resource, found["metadata"]["name"], grace_seconds=0)


def add(kube, kind, name, owner=None, **fields):
    metadata = {"name": name, "ownerReferences": [owner] if owner else []}
    return kube.create(
        f"{kind.lower()}s", {"apiVersion": "v1", "kind": kind, "metadata": metadata, **OBJECTS[kind], **fields}
    )


def existing(kube, name="shop"):
    kube.create(CLUSTERS, new_cluster(name, REQUEST))
    return kube.cluster(name)


@pytest.mark.parametrize("dry_run", [True, False])
def test_deployment_names_every_object_in_the_way_and_creates_nothing(kube, dry_run):
    taken = [
        *("StatefulSet shop", "Service shop", "Service shop-instances", "Deployment shop-router", "Pod shop-2"),
        *("Secret shop-backup", "Secret shop-privsecrets", "Secret shop-router", "ConfigMap shop-initconf"),
        *("PodDisruptionBudget shop-pdb", "ServiceAccount shop-sidecar-sa", "RoleBinding shop-sidecar-rb"),
        *("ServiceAccount shop-switchover-sa", "RoleBinding shop-switchover-rb"),
    ]
    for each in taken:
        add(kube, *each.split())
    with pytest.raises(Refused) as error:
        deploy_cluster.function(DeployOptions(namespace="tiphys", cluster="shop", dry_run=dry_run, timeout_seconds=5))
    assert [each for each in taken if each not in str(error.value)] == []
    assert error.value.advice[0].manual.startswith("Choose another name")
    assert (kube.clusters(), kube.find("secrets", "shop-root")) == ([], None)


@pytest.mark.parametrize(("first", "second"), [("shop", "shop-instances"), ("shop-instances", "shop")])
def test_name_of_another_cluster_is_taken_before_its_objects_exist(kube, first, second):
    existing(kube, first)
    with pytest.raises(Refused, match=rf"Service shop-instances \(of InnoDBCluster {first}\)"):
        plan_cluster(ClusterHandle(kube, second), REQUEST)


def test_read_replica_cannot_take_the_objects_of_another_cluster(kube):
    existing(kube, "shop-reports")
    planned = new_cluster("shop", REQUEST)
    planned["spec"]["readReplicas"] = [{"name": "reports", "baseServerId": 7}]
    with pytest.raises(Refused, match=r"StatefulSet shop-reports .*shop-reports-instances .*shop-reports-initconf"):
        taken_names.require_free_names(kube, planned)


def test_similar_name_of_another_kind_is_free(kube):
    owner = existing(kube).owner_reference
    add(kube, "Deployment", "shop-router", owner)
    add(kube, "Secret", "shop-router", owner)
    assert plan_cluster(ClusterHandle(kube, "shop-router"), REQUEST)


def test_own_objects_do_not_refuse_a_resumed_run(kube):
    create_or_update(ClusterHandle(kube, "shop"), REQUEST, earlier=None)
    add(kube, "StatefulSet", "shop", kube.cluster("shop").owner_reference)
    assert create_or_update(ClusterHandle(kube, "shop"), REQUEST, earlier=None) == "unchanged"
    assert plan_cluster(ClusterHandle(kube, "shop"), REQUEST)


def test_kept_secrets_volumes_and_a_named_account_are_no_obstacle(kube):
    add(kube, "Secret", "shop-root", stringData={"rootPassword": "a"})
    add(kube, "Secret", "shop-privsecrets", stringData={"clusterAdminPassword": "a"})
    add(kube, "PersistentVolumeClaim", "datadir-shop-0")
    add(kube, "ServiceAccount", "shop-sidecar-sa")
    set_profiles(kube, default={"serviceAccountName": "shop-sidecar-sa"})
    assert create_or_update(ClusterHandle(kube, "shop"), REQUEST, earlier=None) == "created"


def test_root_secret_without_a_password_is_taken(kube):
    add(kube, "Secret", "shop-root", stringData={"token": "a"})
    with pytest.raises(Refused, match="Secret shop-root"):
        plan_cluster(ClusterHandle(kube, "shop"), REQUEST)


def test_objects_of_a_deleted_cluster_are_awaited(kube, fast_clock, monkeypatch):
    left = {
        ("statefulsets", "shop"): {"metadata": {"name": "shop", "ownerReferences": [GONE]}},
        ("pods", "shop-0"): {"metadata": {"name": "shop-0", "ownerReferences": [GONE | {"kind": "StatefulSet"}]}},
    }
    real = Kube.find
    monkeypatch.setattr(Kube, "find", lambda self, *key: left.get(key) or real(self, *key))
    monkeypatch.setattr(taken_names, "_COLLECTION_SECONDS", 2)
    with pytest.raises(Temporary, match=r"being deleted: StatefulSet shop\. Nothing was created"):
        plan_cluster(ClusterHandle(kube, "shop"), REQUEST)
    stopping = {("statefulsets", "shop"): left.pop(("statefulsets", "shop"))}
    monkeypatch.setattr(Kube, "find", lambda self, *key: stopping.pop(key, None) or left.get(key) or real(self, *key))
    assert plan_cluster(ClusterHandle(kube, "shop"), REQUEST)


def test_unreadable_kind_fails_the_plan_and_withholds_the_deletion(kube, monkeypatch):
    real = Kube.find

    def find(self, resource, name):
        if resource == "statefulsets":
            raise Forbidden("not allowed")
        return real(self, resource, name)

    monkeypatch.setattr(Kube, "find", find)
    with pytest.raises(Forbidden):
        plan_cluster(ClusterHandle(kube, "shop"), REQUEST)
    assert correction_advice(kube, existing(kube), [StartupProblem("volume", "", "")]) == []


def test_refused_scratch_cluster_leaves_no_record_and_removes_no_foreign_volume(kube):
    make_book(kube)
    request = order(workflow="v")
    add(kube, "StatefulSet", request.scratch)
    add(kube, "PersistentVolumeClaim", f"datadir-{request.scratch}-0")
    with pytest.raises(Refused, match=f"StatefulSet {request.scratch}"):
        create_or_resume(kube, request, "v")
    assert kube.clusters() == kube.all("secrets") == [] and journal.find(kube, "v") is None
    assert not remove(kube, request.scratch, "v")


def test_scratch_cluster_over_another_workload_is_not_deleted(kube):
    make_book(kube)
    name = create_or_resume(kube, order(workflow="v"), "v").name
    add(kube, "StatefulSet", name)
    with pytest.raises(Refused, match=f"StatefulSet {name} of another workload"):
        remove(kube, name, "v")
    assert not kube.cluster(name).is_being_deleted


@pytest.mark.parametrize(("kind", "name"), [("StatefulSet", "shop"), ("Deployment", "shop-router")])
def test_cluster_over_another_workload_is_diagnosed_without_a_deletion(kube, monkeypatch, kind, name):
    monkeypatch.setattr(rejection, "EVENT_SECONDS", 0)
    add(kube, kind, name)
    cluster = existing(kube)
    (finding,) = startup_obstacles(kube, cluster)
    assert f"{kind} {name} of another workload" in finding.seen and "Do not delete" in finding.run
    assert correction_advice(kube, cluster, [StartupProblem("volume", "", "")]) == []
    assert "kubectl delete" not in str(rejection.rejection_error(kube, cluster))


def test_service_without_an_owner_is_foreign_unless_it_selects_the_cluster(kube):
    cluster = existing(kube)
    add(kube, "Service", "shop")
    assert [each.kind for each in read_obstacles(kube, cluster)] == ["name"]
    kube.patch("services", "shop", {"spec": {"selector": {CLUSTER_LABEL: "shop"}}})
    assert read_obstacles(kube, cluster) == []


def test_volume_of_another_workload_is_not_offered_for_deletion(kube, monkeypatch):
    monkeypatch.delenv("S3_BUCKET", raising=False)
    add(kube, "PersistentVolumeClaim", "datadir-shop-0")
    assert "delete pvc" not in str(deleted_cluster(ClusterHandle(kube, "shop")))
    kube.label("persistentvolumeclaims", "datadir-shop-0", {CLUSTER_LABEL: "shop"})
    assert "delete pvc datadir-shop-0" in str(deleted_cluster(ClusterHandle(kube, "shop")))


def test_unused_volume_of_another_workload_is_left_out_of_scaling_and_resizing(kube):
    cluster = existing(kube)
    for name in ("datadir-shop-4", "datadir-shop-5"):
        add(kube, "PersistentVolumeClaim", name)
    kube.label("persistentvolumeclaims", "datadir-shop-5", {CLUSTER_LABEL: "shop"})
    assert [claim.name for claim in read_claims(kube, cluster)] == ["datadir-shop-5"]
    assert scale_cluster._own_claims(kube, cluster) == ([], ["datadir-shop-5"])
