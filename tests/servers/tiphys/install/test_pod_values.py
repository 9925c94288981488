"""Tests of the values for pods, which the chart and `tiphys install --values` must apply in the same way."""

import json
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from tests.help.local.apiserver import ApiServer
from tests.help.tiphys.helm import Helm, Object, Objects, by_name, helm, of_kind
from tests.help.tiphys.install import ARGO, IMAGE, MERGE, connect, install, named, small_pack
from tiphys.doctor import check_reports, check_step_image
from tiphys.install import pack, report_encryption

pytestmark = pytest.mark.variation

__all__ = ["helm", "small_pack"]

KINDS = ("WorkflowTemplate", "EventSource", "Sensor", "EventBus")
LABELS = {"team": "dba", "cost-center": "4711", "app.kubernetes.io/name": "runbooks"}
VALUES = """
nodeSelector: {pool: dba, generation: 7, ssd: true}
tolerations: [{key: dedicated, operator: Exists}]
podAnnotations: {traffic.sidecar.istio.io/excludeInboundPorts: 3307}
commonLabels: {team: dba, cost-center: 4711, app.kubernetes.io/name: runbooks}
priorityClassName: databases
env:
  - {name: HTTPS_PROXY, valueFrom: {secretKeyRef: {name: proxy, key: url}}}
  - {name: NO_PROXY, value: "$(KUBERNETES_SERVICE_HOST),<ü&>"}
  - {name: TIPHYS_MYSQL_TLS_VERIFY, value: 1}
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
        assert rendered[key]["metadata"]["labels"].items() > changed[key]["metadata"]["labels"].items(), key


def test_company_settings_reach_every_pod_and_container(changed: Objects) -> None:
    calls = [each for pod in pods(changed) for each in pod.get("templates", []) if each["name"] == "call"]
    for pod in (*pods(changed), *calls):
        assert (pod.get("podMetadata") or pod["metadata"])["labels"].items() >= LABELS.items()
        assert pod["podPriorityClassName" if "templates" in pod else "priorityClassName"] == "databases"
    for container in (each for pod in pods(changed) if "containerTemplate" not in pod for each in containers(pod)):
        variables = {each["name"]: each for each in container["env"]}
        assert len(variables) == len(container["env"]) and "valueFrom" in variables["HTTPS_PROXY"]
        assert variables["TIPHYS_MYSQL_TLS_VERIFY"] == {"name": "TIPHYS_MYSQL_TLS_VERIFY", "value": "1"}
        if "image" in container:
            assert json.loads(variables["TIPHYS_COMMON_LABELS"]["value"]) == LABELS
    probe = check_step_image.probe_pod(check_step_image.of(list(changed.values())), 60, has_account=True)
    assert probe["metadata"]["labels"]["team"] == "dba" and probe["spec"]["priorityClassName"] == "databases"


def test_steps_have_a_name_label_by_default() -> None:
    for item in of_kind(by_name(pack.load(pack.InstallOptions(), "tiphys").objects), "WorkflowTemplate"):
        calls = [each["metadata"] for each in item["spec"]["templates"] if each["name"] == "call"]
        for metadata in (item["spec"]["podMetadata"], *calls):
            assert metadata["labels"]["app.kubernetes.io/name"] == "tiphys-step"


@pytest.mark.parametrize("bus", ["", "events"])
def test_chart_has_the_network_policies_of_the_overlay(helm: Helm, bus: str) -> None:
    values = {"networkPolicies": {"enabled": True}, "events": {"enabled": True, "namespace": bus}}
    rendered = helm.objects(values | {"artifactRepository": {"bucket": "abc", "endpoint": "http://ceph:7480"}})
    options = pack.InstallOptions(("network-policies",), s3_port=7480, events_namespace=bus)

    def policies(objects: Objects) -> Object:
        found = of_kind(objects, "NetworkPolicy")
        return {(each["metadata"]["namespace"], each["metadata"]["name"]): each["spec"] for each in found}

    assert policies(rendered) == policies(by_name(pack.load(options, "team-a").objects))
    assert "7480" in json.dumps(rendered["NetworkPolicy", "tiphys-steps"])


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
        ("env: []\nenv: []", ["line 2 repeats the key 'env'"]),
        ("commonLabels: {tiphys.dev/part: a}", ["commonLabels cannot set tiphys.dev/part"]),
        pytest.param(f"podAnnotations: {{a: {'x' * 2**18}}}", ["podAnnotations has more than 256 KiB"], id="large"),
        ("env: [{value: a}, {name: A B}]", ["env[0] lacks name", "env[1].name cannot be 'A B'"]),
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


def test_values_are_utf8_in_any_locale(own_api: ApiServer, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    kube = connect(own_api, monkeypatch, "team-a")
    values = tmp_path / "values.yaml"
    values.write_text("podAnnotations: {owner: Zoë}", encoding="utf-8")
    command = [Path(sys.executable).with_name("tiphys"), "install", IMAGE, "-n", "team-a", "--values", values]
    ascii_locale = {"LC_ALL": "C", "PYTHONUTF8": "0", "PYTHONCOERCECLOCALE": "0"}
    subprocess.run([*command, "--kit", "--no-wait", "--skip-checks"], env=os.environ | ascii_locale, check=True)
    assert kube.template("backup")["spec"]["podMetadata"]["annotations"]["owner"] == "Zoë"


def test_artifact_secret_reaches_the_repository(
    helm: Helm, own_api: ApiServer, monkeypatch: pytest.MonkeyPatch, small_pack: None
) -> None:
    def secret_names(config: Object) -> set[str]:
        s3 = yaml.safe_load(config["default"])["s3"]
        return {s3[key]["name"] for key in ("accessKeySecret", "secretKeySecret")}

    def install_with(secret: str) -> set[str]:
        path = kube.path_of(named("v1", "ConfigMap", "tiphys-settings"))
        kube.call("PATCH", path, {"data": {"artifact-secret": secret}}, content_type=MERGE)
        install("-n team-a")
        return secret_names(kube.config_map("tiphys-artifacts"))

    values = {"settings": {"artifact-secret": "tiphys-reports"}, "artifactRepository": {"bucket": "reports"}}
    assert secret_names(helm.objects(values)["ConfigMap", "tiphys-artifacts"]["data"]) == {"tiphys-reports"}

    kube = connect(own_api, monkeypatch, "team-a")
    install("-n team-a --kit --s3-bucket reports --s3-keys stdin", stdin="access\nsecret\n")
    assert install_with("tiphys-reports") == {"tiphys-reports"}
    assert [finding.blocks for finding in check_reports.artifact_secret(kube)] == [True]
    kube.create_object(named("v1", "Secret", "tiphys-reports"))
    assert not list(check_reports.artifact_secret(kube))
    assert install_with("") == {"tiphys-s3"}


def test_installer_keeps_the_values_until_they_are_replaced(
    own_api: ApiServer, monkeypatch: pytest.MonkeyPatch, small_pack: None
) -> None:
    kube = connect(own_api, monkeypatch, "team-a")

    def selector() -> Object | None:
        return (kube.find_object(named(ARGO, "EventBus", "default")) or {})["spec"]["jetstream"].get("nodeSelector")

    install("-n team-a --values -", stdin=VALUES)
    assert "No change" in install("-n team-a") and selector()
    for item in (*kube.all("secrets"), kube.get("configmaps", "tiphys-install")):
        assert item["metadata"]["labels"]["team"] == "dba"
    install("-n team-a --values -", stdin="")
    assert not selector()
