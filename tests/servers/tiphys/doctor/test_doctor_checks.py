"""Tests of the `tiphys doctor` checks for controllers, storage and S3, against real servers."""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from steps.clients.kube.errors import Forbidden
from tests.help.http_server import Quiet, serving
from tests.help.orchestration.dead_letters import letter, run
from tests.help.s3.real import own_s3
from tests.help.tiphys.controller_objects import MERGE, Object, deployment, put, status
from tests.help.tiphys.local_install import kube as kube  # Imported as a pytest fixture.
from tests.help.tiphys.local_install import settings as settings  # Imported as a pytest fixture.
from tiphys.clients.objects import ObjectClient
from tiphys.clients.user import Address
from tiphys.doctor import check_argo, check_cluster, check_controllers, check_events, check_images, check_s3
from tiphys.doctor.findings import Finding
from tiphys.install import pack, ready, upstream
from tiphys.install.credentials import S3
from tiphys.local.process.settings import Settings


@pytest.fixture
def no_controllers(kube: ObjectClient) -> Iterator[None]:
    """Delete all Deployments and StatefulSets before and after a test."""

    def clear() -> None:
        for kind in ("Deployment", "StatefulSet"):
            for item in kube.objects_of(kube.resource("apps/v1", kind)):
                kube.delete_object(item)

    clear()
    yield
    clear()


def check_controller(kube: ObjectClient, part: upstream.Upstream) -> Finding:
    return check_controllers.check(kube, part, check_controllers.find_controllers(kube, part))


def test_controller_is_checked_for_readiness_version_and_namespace(kube: ObjectClient) -> None:
    def check(image: str, ready: int = 1, *args: str) -> tuple[str, str]:
        put(kube, deployment("workflow-controller", f"quay.io/argoproj/{image}", ready, None, *args))
        found = check_controller(kube, upstream.WORKFLOWS)
        return found.level, found.text

    missing = check_controller(kube, upstream.WORKFLOWS)
    assert missing.level == "warning" and not missing.blocks, (
        "the controller may run in a namespace that is not visible"
    )
    assert missing.text == "Argo Workflows: no controller found in any namespace"
    assert missing.fix[0] == "searched for a Deployment or StatefulSet with the image workflow-controller,"
    assert check("workflow-controller:v4.1.8")[0] == "ok"
    level, text = check("workflow-controller:v4.1.8", 0)
    assert level == "error" and "none of its pods is ready" in text
    level, text = check("workflow-controller:v4.1.3")
    assert level == "warning" and "archived runs of all others" in text
    level, text = check("workflow-controller:v3.5.1")
    assert level == "error" and "older than 3.7" in text
    for version in ("v3.7.0", "v3.7.13", "v4.0.0", "v4.0.4"):
        level, text = check(f"workflow-controller:{version}")
        assert level == "error" and "CVE-2026-40886" in text
    for version in ("v3.7.14", "v4.0.5"):
        level, text = check(f"workflow-controller:{version}")
        assert level == "error" and "releases the locks" in text
    for version in ("v3.7.15", "v3.7.16", "v4.0.6", "v4.0.7"):
        level, text = check(f"workflow-controller:{version}")
        assert level == "warning" and "a slot is lost" in text
    for version in ("v3.7.17", "v4.0.8", "v4.1.4", "v5.0.0", "v3.7", "latest"):
        assert check(f"workflow-controller:{version}")[0] == "ok"
    assert check("workflow-controller:v4.1.8", 1, "--namespaced")[0] == "ok", (
        "the controller runs in the installation's namespace"
    )
    level, text = check("workflow-controller:v4.1.8", 1, "--namespaced", "--managed-namespace", "elsewhere")
    assert level == "error" and "elsewhere" in text
    # A Sensor's Deployment must not be mistaken for the Argo Events controller, which uses the same image.
    put(kube, deployment("sensor", "quay.io/argoproj/argo-events:v1.9.11", 1, {"sensor-name": "runbooks"}))
    assert "no controller found" in check_controller(kube, upstream.EVENTS).text


@pytest.mark.usefixtures("no_controllers")
def test_operator_that_watches_the_namespace_is_checked(kube: ObjectClient) -> None:
    def add_operator(name: str, namespaces: str, ready: int) -> Finding:
        operator = deployment(name, "example.com/mysql/community-operator:9.3.0-2.2.4", ready)
        variable = {"name": "OPERATOR_NAMESPACES", "value": namespaces}
        operator["spec"]["template"]["spec"]["containers"][0]["env"] = [variable]
        put(kube, operator)
        return check_controller(kube, upstream.MYSQL)

    found = add_operator("first", "billing,shop", ready=1)
    assert found.level == "error" and "watches only namespace billing, shop, not tiphys" in found.text
    found = add_operator("second", "orders, tiphys", ready=0)
    assert found.level == "error" and "none of its pods is ready" in found.text
    assert add_operator("second", "orders, tiphys", ready=1).level == "ok"


@pytest.mark.usefixtures("no_controllers")
def test_argo_events_without_dead_letters_is_too_old(kube: ObjectClient) -> None:
    def check(version: str) -> Finding:
        put(kube, deployment("controller-manager", f"quay.io/argoproj/argo-events:{version}", 1, None, "controller"))
        return check_controller(kube, upstream.EVENTS)

    found = check("v1.9.2")
    assert found.level == "error" and "is older than 1.9.3" in found.text
    assert any("dead letter" in line for line in found.fix), "the fix must explain the minimum version"
    assert check("v1.9.3").fix == ("upgrade it to 1.9.6 or later",)
    assert check("v1.9.6").level == "ok"
    assert check("v1.9").level == "ok", "a tag without a patch version is accepted"


BUS_VERSIONS = """
eventBus:
  nats: {versions: [{version: 0.22.1}]}
  jetstream:
    versions:
    - {version: latest, natsImage: "nats:2.10.10"}
    - {version: 2.10.10, natsImage: "nats:2.10.10"}
"""
"""The NATS versions that Argo Events supports, as its official Helm chart 2.4.22 lists them."""


@pytest.mark.usefixtures("no_controllers")
def test_bus_version_unsupported_by_argo_events_is_an_error(kube: ObjectClient) -> None:
    config = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "ae-controller-manager"}}
    kube.create_object({**config, "data": {"controller-config.yaml": BUS_VERSIONS}})
    controller = deployment("ae", "quay.io/argoproj/argo-events:v1.9.10", 1, None, "controller")
    controller["spec"]["template"]["spec"]["volumes"] = [{"name": "config", "configMap": {"name": "gone"}}]
    put(kube, controller)

    def check(version: str = "") -> list[Finding]:
        objects = pack.load(pack.InstallOptions(), "tiphys").objects
        for item in objects:
            if item["kind"] == "EventBus" and version:
                item["spec"]["jetstream"]["version"] = version
        return list(check_argo.bus_version(kube, check_controllers.find_controllers(kube, upstream.EVENTS), objects))

    assert check("2.10.29") == [], "the version list cannot be read"
    controller["spec"]["template"]["spec"]["volumes"][0]["configMap"]["name"] = "ae-controller-manager"
    put(kube, controller)
    assert check() == [], "the default version is always supported"
    (found,) = check("2.10.29")
    assert (found.check, found.level) == ("event-bus-version", "error")
    assert "2.10.29" in found.text and found.fix[0] == "supported: latest, 2.10.10"


@pytest.mark.usefixtures("no_controllers")
def test_default_requeue_time_produces_advice_and_no_warning(kube: ObjectClient) -> None:
    def check() -> list[Finding]:
        return list(check_argo.requeue_time(check_controllers.find_controllers(kube, upstream.WORKFLOWS)))

    assert check() == [], "no controller was found"
    controller = deployment("argo-wf-controller", "quay.io/argoproj/workflow-controller:v4.1.8", 1)
    put(kube, controller)
    (found,) = check()
    assert found.level == "ok" and "10 s after" in found.text
    assert found.fix[-1] == "kubectl -n tiphys set env deployment/argo-wf-controller DEFAULT_REQUEUE_TIME=1s"
    assert max(map(len, found.lines())) < 100
    container = controller["spec"]["template"]["spec"]["containers"][0]
    container["env"] = [{"name": "DEFAULT_REQUEUE_TIME", "value": "2s"}]
    put(kube, controller)
    assert check() == [], "the requeue time is set explicitly"


def test_controller_with_a_renamed_image_is_found_by_its_labels(kube: ObjectClient) -> None:
    labels = {"app.kubernetes.io/part-of": "argo-events", "app.kubernetes.io/component": "controller-manager"}
    put(kube, deployment("ae", "mirror.test/team/ae-build:v1.9.11", 1, labels))
    found = check_controller(kube, upstream.EVENTS)
    assert (found.level, found.text) == ("ok", "Argo Events ae-build:v1.9.11 in tiphys")
    server = {"app.kubernetes.io/part-of": "argo-workflows", "app.kubernetes.io/component": "server"}
    workload = deployment("argo-server", "mirror.test/team/cli:v4.1.8", 1, server)
    assert list(check_controllers._controllers(upstream.WORKFLOWS, [workload])) == []


class NamespacedKube(ObjectClient):
    """A client that may not list workloads across all namespaces."""

    def _call(self, method: str, path: str, action: str, **extra: Any) -> Object:
        """Reject cluster-wide list requests."""
        if path.startswith("/apis/apps/") and "/namespaces/" not in path:
            raise Forbidden("no")
        return super()._call(method, path, action, **extra)


def test_restricted_user_is_shown_which_namespaces_were_searched(kube: ObjectClient) -> None:
    found = check_controller(NamespacedKube(kube.where).within("dba"), upstream.EVENTS)
    assert found.level == "warning"
    assert found.text.endswith("no controller found in argo-events, dba; you cannot list other namespaces")


def test_operator_or_stand_in_is_detected_but_a_sidecar_is_not(kube: ObjectClient) -> None:
    image = "container-registry.oracle.com/mysql/community-operator:9.1.0-2.2.2"
    server = deployment("demo", image, 3, {"mysql.oracle.com/cluster": "demo"})
    stand_in_server = deployment("demo2", "registry.invalid/tiphys/mysql-local:9.7.4", 1, {"app": "x"}, "mysqld")
    assert list(check_controllers._controllers(upstream.MYSQL, [server, stand_in_server])) == []
    put(kube, deployment("mysql-local-operator", "registry.invalid/tiphys/mysql-local:9.7.4", 1, None, "operator"))
    found = check_controller(kube, upstream.MYSQL)
    assert found.level == "ok" and "stand-in, for tests and trials only" in found.text
    put(kube, {**deployment("mysql-operator", image, 2), "kind": "StatefulSet"})
    assert check_controller(kube, upstream.MYSQL).text.startswith("MySQL Operator community-operator:9.1.0-2.2.2")


@pytest.mark.usefixtures("no_controllers")
def test_restricted_pod_security_level_is_a_warning_for_oracles_operator(kube: ObjectClient) -> None:
    def check(level: str | None) -> Finding:
        space = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "tiphys"}}
        labels = {"metadata": {"labels": {check_cluster.ENFORCE: level}}}
        kube.call("PATCH", kube.path_of(space), labels, content_type=MERGE)
        operator = check_controllers.find_controllers(kube, upstream.MYSQL)
        return next(check_cluster.namespace(kube, operator))

    found = check("restricted")
    assert (found.check, found.level) == ("namespace", "warning") and "restricted" in found.text
    assert "label --overwrite namespace tiphys pod-security.kubernetes.io/enforce=baseline" in found.fix[-1]
    assert check("baseline").level == "ok"
    put(kube, deployment("mysql-local-operator", "registry.invalid/tiphys/mysql-local:9.7.4", 1, None, "operator"))
    assert check("restricted").level == "ok", "the stand-in's pods meet the restricted level"
    assert check(None).level == "ok"


def test_missing_default_storage_class_is_an_error(kube: ObjectClient) -> None:
    path = "/apis/storage.k8s.io/v1/storageclasses"
    for item in kube.objects_of(kube.resource("storage.k8s.io/v1", "StorageClass")):
        kube.delete_object(item)
    meta: Object = {"name": "disks"}
    manifest = {
        "apiVersion": "storage.k8s.io/v1",
        "kind": "StorageClass",
        "metadata": meta,
        "provisioner": "x.test/disks",
    }
    kube.call("POST", path, manifest)
    found = check_cluster.storage_class(kube)
    assert found.level == "error" and "disks" in found.text
    in_default = kube.within("default")
    for name, level in (("disks", "ok"), ("tapes", "error")):
        data = {"default": f"datadirVolumeClaimTemplate: {{storageClassName: {name}}}"}
        profiles = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "tiphys-profiles"}, "data": data}
        created = kube.call("POST", "/api/v1/namespaces/default/configmaps", profiles)
        found = check_cluster.storage_class(in_default)
        assert found.level == level and name in found.text
        in_default.delete_object(created)
    annotations = {"metadata": {"annotations": {check_cluster.DEFAULT_CLASS: "true"}}}
    kube.call("PATCH", f"{path}/disks", annotations, content_type=MERGE)
    assert check_cluster.storage_class(kube).level == "ok"


def test_the_local_platform_needs_no_storage_class(settings: Settings) -> None:
    local = ObjectClient(Address(settings.kubeconfig, settings, "tiphys"))
    assert check_cluster.storage_class(local).level == "ok"


def test_undelivered_event_is_a_warning(kube: ObjectClient, monkeypatch: pytest.MonkeyPatch) -> None:
    assert list(check_events.check(kube)) == []
    for item in (run(), letter("twice"), letter("lost", workflow="t-lost")):
        item["metadata"]["namespace"] = "tiphys"
        kube.create_object(item)
    (found,) = check_events.check(kube)
    assert found.level == "warning" and found.text.startswith(
        "accepted events that did not start a run: 1, the latest at 2"
    )
    assert found.fix == ("to list them: tiphys undelivered -n tiphys",)
    monkeypatch.setitem(kube.resources, "workflows", "/apis/argoproj.io/v0")  # Simulate a cluster without Argo's CRDs.
    assert list(check_events.check(kube)) == []


def test_pods_older_than_an_in_memory_bus_are_a_warning(kube: ObjectClient) -> None:
    def pod(name: str, label: str, at: str, volume: Object | None = None) -> Object:
        container = {"name": "main", "image": "localhost/x:1"}
        spec: Object = {"containers": [container]}
        if volume:
            spec["volumes"] = [{"name": "js-data", **volume}]
        state = {"name": "main", "state": {"running": {"startedAt": at}}}
        item = {
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {"name": name, "labels": {label: "default"}},
            "spec": spec,
        }
        kube.create_object(item)
        patch = {"status": {"phase": "Running", "startTime": at, "containerStatuses": [state]}}
        kube.call("PATCH", f"{kube.path_of(item)}/status", patch, content_type=MERGE)
        return item

    early, late = "2026-11-21T12:00:00Z", "2026-11-21T13:00:00Z"
    manifest = [pod("webhook", "eventsource-name", early), pod("sensor", "sensor-name", early)]
    assert list(check_events.streams(kube)) == [], "there is no bus"
    manifest.append(pod("bus-0", "eventbus-name", early, {"emptyDir": {}}))
    assert list(check_events.streams(kube)) == [], "all pods started at the same time"
    kube.delete_object(manifest.pop())
    manifest.append(pod("bus-0", "eventbus-name", late, {"emptyDir": {}}))
    (found,) = check_events.streams(kube)
    assert found.level == "warning" and "lost its streams" in found.text
    assert found.fix[-1] == "kubectl -n tiphys delete pod sensor webhook"
    kube.delete_object(manifest.pop())
    manifest.append(pod("bus-0", "eventbus-name", late, {"persistentVolumeClaim": {"claimName": "c"}}))
    assert list(check_events.streams(kube)) == [], "a persistent volume keeps the streams"
    for item in manifest:
        kube.delete_object(item)


def test_crashing_bus_is_named_before_its_crashing_clients(kube: ObjectClient) -> None:
    def pod(name: str, label: str, is_ready: bool) -> Object:
        spec = {"containers": [{"name": "main", "image": "localhost/x:1"}]}
        item = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "labels": {label: "x"}}, "spec": spec}
        kube.create_object(item)
        status = {"containerStatuses": [{"name": "main", "restartCount": 2, "ready": is_ready}]}
        kube.call("PATCH", f"{kube.path_of(item)}/status", {"status": status}, content_type=MERGE)
        return item

    created = [pod("recovered", "eventsource-name", True)]
    assert list(check_events.pods(kube)) == []
    created.append(pod("sensor", "sensor-name", False))
    assert [found.fix for found in check_events.pods(kube)] == [
        ("for the cause: kubectl -n tiphys logs sensor -c main",)
    ]
    created.append(pod("bus-0", "eventbus-name", False))
    (found,) = check_events.pods(kube)
    assert found.text.endswith("keep crashing: bus-0") and "fsGroup" in found.fix[-1]
    for item in created:
        kube.delete_object(item)


def test_install_waits_until_event_source_pods_are_ready(kube: ObjectClient) -> None:
    source = {"apiVersion": "argoproj.io/v1alpha1", "kind": "EventSource", "metadata": {"name": "bell"}, "spec": {}}
    kube.create_object(source)
    assert list(ready.watch(kube, [source], 0)) == [{"EventSource/bell": "Argo Events has not reconciled it yet"}]
    put(kube, {**source, "status": {"conditions": [{"type": "Deployed", "status": "True"}]}})
    assert list(ready.watch(kube, [source], 0)) == [{"EventSource/bell": "0 of 1 pods are ready"}]
    manifest = deployment("bell", "quay.io/argoproj/argo-events:v1.9.11", 0, {"eventsource-name": "bell"})
    put(kube, manifest)
    assert list(ready.watch(kube, [source], 0)) == [{"EventSource/bell": "0 of 1 pods are ready"}]
    put(kube, {**manifest, "status": status(1)})
    generation = kube.call("GET", kube.path_of(manifest))["metadata"]["generation"]
    unready = [{"EventSource/bell": "0 of 1 pods are ready"}]
    assert list(ready.watch(kube, [source], 0)) == unready, "the Deployment has not been observed yet"
    check = {"observedGeneration": generation, "readyReplicas": 1}
    put(kube, {**manifest, "status": {**check, "replicas": 2, "updatedReplicas": 1}})
    assert list(ready.watch(kube, [source], 0)) == unready, "only the old pod is ready"
    put(kube, {**manifest, "status": {**check, "replicas": 1, "updatedReplicas": 1}})
    assert list(ready.watch(kube, [source], 0)) == [{}]


@pytest.mark.usefixtures("versitygw")
def test_s3_check_uses_the_settings_that_steps_receive(kube: ObjectClient, tmp_path: Path) -> None:
    with own_s3(tmp_path, 85) as (_, keys):
        given = S3(keys.bucket, keys.endpoint, keys.region, keys.access_key, keys.secret_key)
        assert check_s3.check(kube, given).level == "ok"
        bad = S3("elsewhere", keys.endpoint, keys.region, keys.access_key, keys.secret_key)
        found = check_s3.check(kube, bad)
        assert found.level == "error" and "elsewhere" in found.text
        wrong = S3(keys.bucket, keys.endpoint, keys.region, keys.access_key, "WRONG-SECRET")
        found = check_s3.check(kube, wrong)
        assert found.level == "error" and "WRONG-SECRET" not in found.text
    assert check_s3.check(kube, given).level == "error", "the S3 server has stopped"
    inside = S3("reports", "http://minio.storage.svc:9000", "r", "k", "s")
    assert check_s3.check(kube, inside).level == "warning", "an in-cluster endpoint cannot be checked from outside"


def test_missing_or_invalid_image_pull_secret_is_a_warning(kube: ObjectClient) -> None:
    account = {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "a"}}
    pulling = account | {"imagePullSecrets": [{"name": "registry"}]}

    def found() -> list[tuple[str, str]]:
        return [(item.level, item.text) for item in check_images.check(kube, [account, pulling])]

    assert list(check_images.check(kube, [account])) == []
    assert found() == [("warning", f"no Secret registry in {kube.namespace}")]
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "registry"}, "data": {"keystore": "/u3+7Q=="}}
    kube.create_object(secret)
    ((level, text),) = found()
    assert level == "warning" and "it has keystore)" in text
    kube.call("PATCH", kube.path_of(secret), {"data": {".dockerconfigjson": "e30="}}, content_type=MERGE)
    assert found() == [("ok", "Secret registry exists")]


@pytest.mark.parametrize(
    ("name", "jetstream", "survives"),
    [
        ("one", {"replicas": 1}, False),
        ("one-copy", {"replicas": 3, "streamConfig": "replicas: 1\n"}, False),
        ("three", {"replicas": 3}, False),
        ("volume", {"replicas": 1, "persistence": {}}, True),
    ],
)
def test_bus_that_loses_its_streams_is_reported(
    kube: ObjectClient, name: str, jetstream: Object, survives: bool
) -> None:
    other = ObjectClient(Address(kube.where.kubeconfig, None, name))
    other.create_object({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}})
    bus = {"apiVersion": "argoproj.io/v1alpha1", "kind": "EventBus", "metadata": {"name": "default"}}
    other.create_object({**bus, "spec": {"jetstream": {"version": "latest", **jetstream}}})
    assert ("event-bus-storage" not in [finding.check for finding in check_cluster.event_bus(other)]) == survives


@pytest.mark.parametrize(("limit", "checks"), [(-1, ["event-limit"]), (128 << 20, [])])
def test_stream_without_a_limit_is_a_warning(kube, monkeypatch, limit, checks):
    streams = [
        {"config": {"name": "KV_runbooks", "max_bytes": -1}},
        {"config": {"name": "default", "max_bytes": limit}},
    ]

    class Monitoring(Quiet):
        def do_GET(self):
            self.send_response(200)
            self.end_headers()
            self.wfile.write(json.dumps({"account_details": [{}, {"stream_detail": streams}]}).encode())

    monkeypatch.setattr(check_events, "forward", lambda *_: serving(Monitoring))
    assert [finding.check for finding in check_events.stream_limit(kube)] == checks
