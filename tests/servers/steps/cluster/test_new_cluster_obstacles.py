"""Tests the obstacles of a new cluster, before and after its creation, on an API server without controllers."""

import json

import pytest
import yaml

from steps.backups.scratch.cluster import create_or_resume, scratch_name
from steps.backups.scratch.records import VerificationRequest
from steps.cluster.model.client import CLUSTER_LABEL, Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.spec.creation import plan_cluster
from steps.cluster.model.spec.innodbcluster import ClusterRequest
from steps.cluster.operations.creation.startup import (
    StartupProblem,
    StartupWatch,
    correction_advice,
    explaining_startup,
    read_obstacles,
)
from steps.core.errors import BadParameters, Refused, TimedOut
from steps.core.polling import poll
from steps.runbooks.deploy_cluster.step import DeployOptions, create_or_update, deploy_cluster
from tests.help.cluster.profiles import set_profiles
from tests.help.drills.journal import make_book

variation = pytest.mark.variation


@pytest.fixture(autouse=True)
def limits(kube, monkeypatch):
    """Return the namespace's quotas and LimitRanges, which the local API server does not store."""
    listed = {"resourcequotas": [], "limitranges": []}
    real = Kube.all
    monkeypatch.setattr(
        Kube, "all", lambda self, kind, *a, **k: listed[kind] if kind in listed else real(self, kind, *a, **k)
    )
    yield listed
    for resource in ("innodbclusters", "secrets", "configmaps", "persistentvolumeclaims", "pods", "events"):
        for found in kube.all(resource):
            kube.patch(resource, found["metadata"]["name"], {"metadata": {"finalizers": []}})
            kube.delete(resource, found["metadata"]["name"], grace_seconds=0)


def create(kube, **request):
    create_or_update(ClusterHandle(kube, "shop"), ClusterRequest(3, 2, **request))
    return kube.cluster("shop")


@variation
def test_each_cluster_gets_its_own_server_ids_unless_a_profile_sets_them(kube):
    def base_of(name):
        return plan_cluster(ClusterHandle(kube, name), ClusterRequest(3, 2)).spec["baseServerId"]

    assert create(kube).spec["baseServerId"] > 1100
    assert base_of("one") == base_of("one") and abs(base_of("one") - base_of("two")) >= 100
    set_profiles(kube, default={"baseServerId": 7000})
    assert base_of("one") == 7000


def assert_refused(kube, error, message, **request):
    with pytest.raises(error, match=message):
        create(kube, **request)
    assert kube.clusters() == kube.all("secrets") == []


def add(kube, kind, name, labels=None, **fields):
    metadata = {"name": name, "labels": labels or {}}
    return kube.create(f"{kind.lower()}s", {"apiVersion": "v1", "kind": kind, "metadata": metadata, **fields})


def add_claim(kube, name, volume="", cluster="shop", **spec):
    spec |= {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    claim = add(kube, "PersistentVolumeClaim", name, {CLUSTER_LABEL: cluster}, spec=spec)
    patch = {"spec": {"volumeName": volume.format(**claim["metadata"]) or None}}
    return kube.patch("persistentvolumeclaims", name, patch)


@variation
def test_dry_run_shows_the_cluster_that_the_real_run_creates(kube):
    request = {"profile": "production,restricted", "storage_class": "gp3", "join_guard": "on"}
    request |= {"backups": "off", "binlogs": "off"}
    outputs = deploy_cluster.function(DeployOptions(namespace="tiphys", cluster="shop", dry_run=True, **request))
    assert kube.clusters() == kube.all("secrets") == []
    assert outputs.manifest in outputs.summary and "memory 4Gi, volume 50Gi" in outputs.size
    shown = kube.create("innodbclusters", yaml.safe_load(outputs.manifest), dry_run=True, strict=True)
    created = create(kube, **request)
    assert (shown["spec"], shown["metadata"]["labels"]) == (created.spec, created.labels)
    assert create(kube, memory="4096Mi", **request) == created
    with pytest.raises(Refused, match=r"set-resources.*cannot change its class"):
        create(kube, memory="8Gi", storage_class="io2")


@variation
@pytest.mark.parametrize(
    ("profile", "error", "message"),
    [
        (None, BadParameters, "no profile site. Use one of production, restricted"),
        ("imageRepositry: a", BadParameters, "unknown field.*imageRepositry"),
        ("podSpec: {containers: [{name: mysqld}]}", BadParameters, "mysqld has no image"),
        ("imagePullSecrets: [{name: registry}]", Refused, "create Secret registry"),
        ("tlsCASecretName: our-ca", Refused, "create Secret our-ca, Secret shop-tls"),
    ],
)
def test_unusable_profile_creates_nothing(kube, profile, error, message):
    set_profiles(kube, site=profile)
    assert_refused(kube, error, message, profile="site")


@variation
@pytest.mark.parametrize(
    ("rule", "memory", "message"),
    [
        ({"type": "Container", "default": {"memory": "256Mi"}}, "", "does not fit into 256Mi"),
        ({"type": "Container", "max": {"memory": "2Gi"}}, "4Gi", "at most 2Gi of memory, but 4Gi .* mysql"),
        ({"type": "Container", "min": {"cpu": "500m"}}, "4Gi", "at least 500m of cpu, but 250m .* mysql"),
        ({"type": "Pod", "max": {"memory": "4Gi"}}, "4Gi", "but 5Gi is set for a server's pod"),
        ({"type": "PersistentVolumeClaim", "max": {"storage": "2Gi"}}, "", "at most 2Gi of storage"),
    ],
)
def test_limit_range_refuses_a_cluster(kube, limits, rule, memory, message):
    limits["limitranges"].append({"metadata": {"name": "team"}, "spec": {"limits": [rule]}})
    assert_refused(kube, Refused, message, memory=memory)


@variation
@pytest.mark.parametrize(
    ("key", "used", "needed"), [("limits.memory", "1Gi", "18Gi"), ("requests.storage", "1Gi", "16Gi"), ("pods", 2, 7)]
)
def test_quota_refuses_a_cluster_until_it_has_the_named_amount(kube, limits, key, used, needed):
    hard = {key: used}
    quota = {"metadata": {"name": "team"}, "spec": {"hard": hard}, "status": {"used": {key: used}}}
    limits["resourcequotas"].append(quota)
    assert_refused(kube, Refused, f"would need {needed}:", memory="4Gi")
    hard[key] = needed
    assert create(kube, memory="4Gi")


@variation
def test_requests_fit_the_minimum_and_the_default_limit(kube, limits):
    rule = {"type": "Container", "min": {"cpu": "100m"}, "default": {"cpu": "500m"}}
    limits["limitranges"].append({"metadata": {"name": "team"}, "spec": {"limits": [rule]}})
    containers = create(kube, memory="4Gi", cpu="2").spec["podSpec"]["containers"]
    resources = {each["name"]: each["resources"] for each in containers}
    assert resources["sidecar"]["requests"]["cpu"] == "100m"
    assert resources["mysql"]["limits"]["cpu"] == "2"


@variation
def test_scratch_cluster_takes_only_harmless_fields_of_its_profiles(kube):
    make_book(kube)
    create(kube, storage_class="gone", version="8.4.2")
    default = {"imageRepository": "registry.example.com/mysql", "service": {"type": "LoadBalancer"}}
    scratch = {"datadirVolumeClaimTemplate": {"storageClassName": "cheap"}, "version": "9.7.4"}
    set_profiles(kube, default=default, scratch=scratch)
    order = VerificationRequest("v", "tiphys", "shop", "b", "s3://x", "full", "", scratch=scratch_name("shop", "v"))
    spec = create_or_resume(kube, order, "v").spec
    assert spec["datadirVolumeClaimTemplate"]["storageClassName"] == "cheap"
    assert (spec["imageRepository"], spec["version"], spec.get("service")) == (
        default["imageRepository"],
        "8.4.2",
        None,
    )


def test_scratch_pods_get_the_common_labels_and_those_of_a_profile(kube, monkeypatch):
    make_book(kube)
    common = {"team": "dba", "network": "closed", "app.kubernetes.io/name": "not the operator's"}
    monkeypatch.setenv("TIPHYS_COMMON_LABELS", json.dumps(common))
    set_profiles(kube, scratch={"podLabels": {"network": "open"}})
    order = VerificationRequest("v", "tiphys", "shop", "b", "s3://x", "full", "", scratch=scratch_name("shop", "v"))
    scratch = create_or_resume(kube, order, "v")
    assert scratch.spec["podLabels"] == {"team": "dba", "network": "open"} and scratch.labels["team"] == "dba"


def watch(kube, seconds):
    startup = StartupWatch(kube, "shop")
    with explaining_startup(kube, "shop"):
        for _ in poll(seconds, interval=5):
            startup.check()


def add_claim_event(kube, reason, component):
    labels = {CLUSTER_LABEL: "shop", "component": "mysqld"}
    add(kube, "Pod", "shop-0", labels, spec={"containers": [{"name": "mysql", "image": "mysql"}]})
    claim = {"uid": add_claim(kube, "datadir-shop-0")["metadata"]["uid"]}
    add(kube, "Event", "e", involvedObject=claim, reason=reason, message="the cause", source={"component": component})


@variation
@pytest.mark.parametrize("reason", ["ProvisioningFailed", "FailedBinding"])
def test_missing_storage_class_ends_the_wait(kube, fast_clock, reason):
    create(kube)
    add_claim_event(kube, reason, "persistentvolume-controller")
    with pytest.raises(TimedOut, match=r"the cause\. Set storage-class") as error:
        watch(kube, 55)
    assert error.value.advice[0].manual.endswith("delete pvc datadir-shop-0")


@variation
def test_slow_provisioner_does_not_end_the_wait(kube, fast_clock):
    cluster = create(kube)
    add_claim_event(kube, "ProvisioningFailed", "ebs.csi.aws.com")
    watch(kube, 100)
    assert [each.kind for each in read_obstacles(kube, cluster)] == ["volume"]


@variation
def test_rejected_pod_of_an_earlier_cluster_is_ignored(kube):
    cluster = create(kube)
    event = {"involvedObject": {"kind": "StatefulSet", "name": "shop"}, "reason": "FailedCreate"}
    add(kube, "Event", "old", lastTimestamp="2020-01-01T00:00:00Z", **event)
    assert read_obstacles(kube, cluster) == []
    add(kube, "Event", "new", **event)
    assert [each.kind for each in read_obstacles(kube, cluster)] == ["admission"]


def test_removal_keeps_every_volume_that_could_hold_data(kube):
    cluster = create(kube)
    add_claim(kube, "datadir-shop-0")
    add_claim(kube, "datadir-shop-1", "pvc-{uid}")
    add_claim(kube, "datadir-shop-2", "prepared-by-hand")
    add_claim(kube, "datadir-shop-3", "pvc-{uid}", dataSource={"kind": "VolumeSnapshot", "name": "last"})
    add_claim(kube, "datadir-shop-2-0")
    add_claim(kube, "datadir-shop-4", cluster="other")

    def deleted():
        advice = correction_advice(kube, cluster, [StartupProblem("volume", "", "")])
        return [each.manual.partition("delete pvc ")[2] for each in advice]

    assert deleted() == ["datadir-shop-0 datadir-shop-1"]
    cluster["metadata"]["finalizers"] = ["mysql.oracle.com/cluster"]
    assert deleted() == ["datadir-shop-0"]
    cluster["metadata"]["finalizers"] = []
    cluster["metadata"]["creationTimestamp"] = "2999-01-01T00:00:00Z"
    assert deleted() == ["datadir-shop-0"]
    cluster["status"] = {"createTime": "2999-01-01T00:00:00Z"}
    assert deleted() == []
