"""Tests of the values for pods, which the chart and `tiphys install --values` must apply in the same way."""

from __future__ import annotations

import json
from collections.abc import Iterator

import pytest
import yaml

from tests.help.local.apiserver import ApiServer
from tests.help.tiphys.helm import Helm, Object, Objects, by_name, helm, of_kind
from tests.help.tiphys.install import ARGO, connect, install, named, small_pack
from tiphys.install import pack, report_encryption

pytestmark = pytest.mark.variation

__all__ = ["helm", "small_pack"]

KINDS = ("WorkflowTemplate", "EventSource", "Sensor", "EventBus")
VALUES = """
nodeSelector: {pool: dba, generation: 7, ssd: true}
tolerations: [{key: dedicated, operator: Exists}]
podAnnotations: {traffic.sidecar.istio.io/excludeInboundPorts: 3307}
omitRunAsUser: true
allowEviction: true
resources:
  all: {limits: {cpu: none}, requests: {ephemeral-storage: 100Mi}}
  copying: {requests: {cpu: 1.5, ephemeral-storage: 5Gi}, limits: {cpu: 8}}
  executor: {limits: {memory: 1Gi}}
  busSidecars: {requests: {memory: 48Mi}}
eventBus: {persistence: {size: 10Gi, storageClass: gp3}}
"""


def pods(objects: Objects) -> list[Object]:
    specs = [item["spec"] for item in of_kind(objects, *KINDS)]
    return [spec.get("template") or spec.get("jetstream") or spec for spec in specs]


def containers(pod: Object) -> Iterator[Object]:
    if "templates" in pod:
        patch = json.loads(pod["podSpecPatch"])
        yield from (*patch["initContainers"], *patch["containers"])
        yield from (template["container"] for template in pod["templates"] if "container" in template)
    elif "container" in pod:
        yield pod["container"]
    else:
        yield from (pod[key] for key in ("containerTemplate", "metricsContainerTemplate", "reloaderContainerTemplate"))


@pytest.fixture(scope="module")
def changed() -> Objects:
    return by_name(pack.load(pack.InstallOptions(values=json.dumps(yaml.safe_load(VALUES))), "tiphys").objects)


@pytest.mark.parametrize("overlays", [(), ("single-node",), ("production", "github", "webhook-tls")])
def test_every_container_has_requests_and_limits_and_the_bus_has_a_volume(overlays: tuple[str, ...]) -> None:
    objects = by_name(pack.load(pack.InstallOptions(overlays, repository="dba/runbooks"), "tiphys").objects)
    for container in (each for pod in pods(objects) for each in containers(pod)):
        names = {kind: set(amounts) for kind, amounts in container["resources"].items()}
        assert names == {"requests": {"cpu", "memory"}, "limits": {"cpu", "memory"}}, container
    assert objects["EventBus", "default"]["spec"]["jetstream"]["persistence"]["volumeSize"]


def test_values_reach_every_pod_and_container(changed: Objects) -> None:
    for pod in pods(changed):
        assert pod["nodeSelector"] == {"pool": "dba", "generation": "7", "ssd": "true"}
        annotations = (pod.get("podMetadata") or pod["metadata"])["annotations"]
        assert annotations["traffic.sidecar.istio.io/excludeInboundPorts"] == "3307"
        assert pod["tolerations"] == [{"key": "dedicated", "operator": "Exists"}]
        assert set(pod["securityContext"]) == {"runAsNonRoot", "seccompProfile"}
    resources = [each["resources"] for pod in pods(changed) for each in containers(pod)]
    seen = {(each["limits"].get("cpu"), each["requests"]["ephemeral-storage"]) for each in resources}
    assert seen == {(None, "100Mi"), ("8", "5Gi")}
    text = json.dumps(list(changed.values()))
    assert 'safe-to-evict": "false"' not in text and "do-not-disrupt" not in text and 'safe-to-evict": "true"' in text
    volume = changed["EventBus", "default"]["spec"]["jetstream"]["persistence"]
    assert volume == {"accessMode": "ReadWriteOnce", "volumeSize": "10Gi", "storageClassName": "gp3"}


def test_chart_applies_the_values_as_the_installer_does(helm: Helm, changed: Objects) -> None:
    rendered = helm.objects(f"{VALUES}events: {{enabled: true}}", "tiphys")
    for key in (key for key in changed if key[0] in KINDS):
        assert rendered[key]["spec"] == changed[key]["spec"], key


def test_chart_with_three_replicas_has_the_placement_and_budget_of_production(helm: Helm) -> None:
    values = {"events": {"enabled": True}, "eventBus": {"replicas": 3, "persistence": {"enabled": False}}}
    rendered = helm.objects(values)
    production = by_name(pack.load(pack.InstallOptions(("production",)), "team-a").objects)
    bus, expected = (objects["EventBus", "default"]["spec"]["jetstream"] for objects in (rendered, production))
    assert all(bus[key] == expected[key] for key in ("replicas", "streamConfig", "affinity"))
    assert "persistence" not in bus
    budget = "PodDisruptionBudget", "tiphys-eventbus"
    assert rendered[budget]["spec"] == production[budget]["spec"]
    shared = helm.objects(values | {"events": {"enabled": True, "namespace": "events"}})
    assert {kind for kind, _ in shared}.isdisjoint({"EventBus", "PodDisruptionBudget"})


@pytest.mark.parametrize(
    ("kind", "key", "endpoint", "expected"),
    [
        ("AES256", "", "s3.example.com", {"enableEncryption": True}),
        ("aws:kms", "alias/db", "s3.example.com", {"enableEncryption": True, "kmsKeyId": "alias/db"}),
        ("aws:kms", "", "s3.amazonaws.com", {"enableEncryption": True, "kmsKeyId": "alias/aws/s3"}),
        ("aws:kms", "", "s3.example.com", None),
    ],
)
def test_encryption_settings_reach_the_artifact_repository(
    helm: Helm, kind: str, key: str, endpoint: str, expected: Object | None
) -> None:
    settings = {"s3-server-side-encryption": kind, "s3-kms-key-id": key}
    assert report_encryption.encryption_options(settings, endpoint) == expected
    values = {"settings": settings, "artifactRepository": {"bucket": "reports", "endpoint": f"https://{endpoint}"}}
    text = helm.objects(values)["ConfigMap", "tiphys-artifacts"]["data"]["default"]
    assert yaml.safe_load(text)["s3"].get("encryptionOptions") == expected


@pytest.mark.parametrize(
    ("text", "messages"),
    [
        ("a: [", ["is not valid YAML"]),
        ("[1]", ["the file is [1]; expected object"]),
        (
            "{nodeSelectors: {}, omitRunAsUser: 'no', resources: {all: {limits: {cpu: lots, memory: -1}}},"
            " tolerations: [{effect: Never}], nodeSelector: {'a b': c}}",
            [
                "nodeSelectors is unknown; expected one of tolerations, nodeSelector",
                "omitRunAsUser is 'no'; expected boolean",
                "resources.all.limits.cpu cannot be 'lots'",
                "resources.all.limits.memory cannot be -1",
                "tolerations[0].effect cannot be 'Never'",
                "a key of nodeSelector cannot be 'a b'",
            ],
        ),
    ],
)
def test_installer_names_every_invalid_value(
    own_api: ApiServer, monkeypatch: pytest.MonkeyPatch, text: str, messages: list[str]
) -> None:
    connect(own_api, monkeypatch, "team-a")
    output = install("-n team-a --values -", stdin=text, code=2)
    assert [message for message in messages if message not in output] == []


def test_installer_keeps_the_values_until_they_are_replaced(
    own_api: ApiServer, monkeypatch: pytest.MonkeyPatch, small_pack: None
) -> None:
    kube = connect(own_api, monkeypatch, "team-a")

    def selector() -> Object | None:
        return (kube.find(named(ARGO, "EventBus", "default")) or {})["spec"]["jetstream"].get("nodeSelector")

    install("-n team-a --values -", stdin=VALUES)
    assert "No change" in install("-n team-a") and selector()
    install("-n team-a --values -", stdin="")
    assert not selector()
