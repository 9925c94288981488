"""Tests of installs that change an existing event bus or artifact repository."""

import pytest
import yaml

from tests.help import PROJECT
from tests.help.local.apiserver import ApiServer
from tests.help.tiphys.install import ARGO, IMAGE, Object, connect, install, named, small_pack, tiphys
from tiphys.clients.objects import ObjectClient
from tiphys.doctor import run as doctor
from tiphys.doctor.findings import ERROR, Finding
from tiphys.install import bus

pytestmark = pytest.mark.variation

__all__ = ["small_pack"]

STATEFUL_SET = named("apps/v1", "StatefulSet", "eventbus-default-js")
CONTAINERS = {"containers": [{"name": "main", "image": "example"}]}


@pytest.fixture
def kube(own_api: ApiServer, monkeypatch: pytest.MonkeyPatch, small_pack: None) -> ObjectClient:
    return connect(own_api, monkeypatch, "team-a")


def live(kube: ObjectClient, item: Object) -> Object:
    found = kube.find_object(item)
    assert found is not None
    return found


def start_bus(kube: ObjectClient, storage: str = "") -> None:
    """Create the bus's StatefulSet, as Argo Events would."""
    labels = {"eventbus-name": "default"}
    pod = {"metadata": {"labels": labels}, "spec": CONTAINERS}
    spec = {"serviceName": "x", "selector": {"matchLabels": labels}, "template": pod, "replicas": 0}
    if storage:
        claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": storage}}}
        spec["volumeClaimTemplates"] = [{"metadata": {"name": "eventbus-default-js-vol"}, "spec": claim}]
    kube.create_object(STATEFUL_SET | {"spec": spec})


def test_bus_without_a_volume_gets_one_and_all_its_clients_are_restarted(kube: ObjectClient) -> None:
    install("-n team-a --values -", stdin="eventBus: {persistence: {enabled: false}}")
    start_bus(kube)
    kube.create_object(named(ARGO, "Sensor", "other-team", spec={"dependencies": [], "triggers": []}))
    kube.create_object(
        named(ARGO, "Sensor", "other-bus", spec={"dependencies": [], "triggers": [], "eventBusName": "x"})
    )
    pods = {"runbooks": "eventsource-name", "other-team": "sensor-name", "other-bus": "sensor-name"}
    for name, label in pods.items():
        kube.create_object(named("v1", "Pod", name, metadata={"labels": {label: name}}, spec=CONTAINERS))
    kept = [named(ARGO, "EventBus", "default"), named(ARGO, "Sensor", "runbooks"), named(ARGO, "Sensor", "other-team")]
    uids = [live(kube, item)["metadata"]["uid"] for item in kept]

    assert "would be restarted to give it a volume" in install("-n team-a --dry-run --values -")
    assert kube.find_object(STATEFUL_SET)
    text = install("-n team-a --values -")

    # Argo Events recreates the StatefulSet from the EventBus, and the clients must not connect to the old pod.
    actions = ("changed   EventBus/default", "removed   StatefulSet/eventbus-default-js", "restarted Sensor/other-team")
    assert sorted(actions, key=text.index) == list(actions)
    assert kube.find_object(STATEFUL_SET) is None
    assert [pod["metadata"]["name"] for pod in kube.objects_of(kube.resource("v1", "Pod"))] == ["other-bus"]
    assert [live(kube, item)["metadata"]["uid"] for item in kept] == uids
    start_bus(kube, live(kube, kept[0])["spec"]["jetstream"]["persistence"]["volumeSize"])
    assert "No change" in install("-n team-a")


def test_bus_is_replaced_if_only_its_replicas_change(kube: ObjectClient) -> None:
    install("-n team-a --values -", stdin="eventBus: {persistence: {size: 5Gi}}")
    start_bus(kube, "5Gi")
    assert "EventBus/default would be replaced" in install("-n team-a --dry-run --overlay production")


def test_bus_without_a_size_limit_is_replaced_unless_others_use_it(kube: ObjectClient) -> None:
    install("-n team-a")
    start_bus(kube, "2Gi")
    old = {"spec": {"jetstream": {"streamConfig": "replicas: 1\n"}}}
    kube.call(
        "PATCH", kube.path_of(named(ARGO, "EventBus", "default")), old, content_type="application/merge-patch+json"
    )
    assert "would be replaced" in install("-n team-a --dry-run --force-conflicts")
    kube.create_object(named(ARGO, "Sensor", "other-team", spec={"dependencies": [], "triggers": []}))
    assert "replaced" not in install("-n team-a --force-conflicts")


def test_bus_keeps_its_stream_config_unless_it_is_replaced(kube: ObjectClient) -> None:
    install("-n team-a")
    start_bus(kube, "2Gi")
    own = named(ARGO, "EventBus", "default")
    old = "replicas: 1\nmaxBytes: 134217728\n"
    patch = {"spec": {"jetstream": {"streamConfig": old}}}
    kube.call("PATCH", kube.path_of(own), patch, content_type="application/merge-patch+json")
    assert "replaced" not in install("-n team-a")
    assert live(kube, own)["spec"]["jetstream"]["streamConfig"] == old
    assert "maxMsgs" in install("-n team-a --diff --values -", stdin="eventBus: {persistence: {size: 5Gi}}")


def test_install_is_refused_if_the_bus_cannot_get_a_volume(kube: ObjectClient, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(doctor, "examine", lambda *_: [Finding("storage-class", ERROR, "no default storage class")])
    assert "set eventBus.persistence.storageClass" in tiphys(f"install -n team-a {IMAGE}", code=1)
    assert kube.find_object(named(ARGO, "EventBus", "default")) is None
    assert not bus.needs_default_class(
        [{"kind": "EventBus", "spec": {"jetstream": {"persistence": {"storageClassName": "a"}}}}]
    )


def test_changelog_gives_the_commands_that_restart_the_bus() -> None:
    changelog = (PROJECT / "CHANGELOG.md").read_text()
    assert all(command in changelog for command in bus.restart_commands("orders"))


def test_artifact_repository_follows_the_encryption_settings(kube: ObjectClient) -> None:
    settings, repository = (named("v1", "ConfigMap", name) for name in ("tiphys-settings", "tiphys-artifacts"))

    def edit(config_map: Object, data: dict[str, str]) -> None:
        query = {"fieldManager": "tiphys-admin", "force": "true"}
        body = config_map | {"data": data}
        kube.call("PATCH", kube.path_of(body), body, query=query, content_type="application/apply-patch+yaml")

    def s3() -> Object:
        return dict(yaml.safe_load(live(kube, repository)["data"]["default"])["s3"])

    install("-n team-a --kit --s3-bucket reports --s3-keys none")
    plain = s3()
    edit(settings, {"s3-server-side-encryption": "aws:kms", "s3-kms-key-id": "alias/db", "s3-path-style": "Off"})
    install("-n team-a")
    encryption = {"enableEncryption": True, "kmsKeyId": "alias/db"}
    assert s3() == plain | {"encryptionOptions": encryption, "addressingStyle": "virtual-hosted"}
    assert "No change" in install("-n team-a --s3-bucket reports --s3-keys none")

    edit(settings, {"s3-server-side-encryption": "none", "s3-kms-key-id": "", "s3-path-style": "auto"})
    edit(repository, {"default": "gcs: {bucket: mine}"})
    install("-n team-a")
    assert live(kube, repository)["data"] == {"default": "gcs: {bucket: mine}"}
