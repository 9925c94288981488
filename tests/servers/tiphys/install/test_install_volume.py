"""Tests of installing with a backup volume, and of reaching it from the command line."""

import json
import os
from concurrent.futures import ThreadPoolExecutor
from importlib.metadata import version

import pytest
import yaml

from steps.clients.s3.gateway import NAME
from tests.help.s3.pieces import GeneratedArchive
from tests.help.s3.volume import GatewayPod
from tests.help.tiphys.helm import CHART, helm
from tests.help.tiphys.install import IMAGE, MERGE, connect, install, named, small_pack, tiphys
from tiphys.clients.s3 import bucket_of
from tiphys.doctor import check_s3
from tiphys.errors import ToolError
from tiphys.install import pack, volume_owner

__all__ = ["helm", "small_pack"]
pytestmark = [pytest.mark.variation, pytest.mark.usefixtures("small_pack")]

CLAIM, DEPLOYMENT = named("v1", "PersistentVolumeClaim", NAME), named("apps/v1", "Deployment", NAME)
BUCKET = "--s3-bucket outside --s3-endpoint http://127.0.0.1:9000 --s3-keys none"


def test_options_and_keys_are_remembered_and_the_claim_is_never_deleted(api, monkeypatch):
    kube = connect(api, monkeypatch, "other").within("kept")
    output = install("-n kept --kit --backup-volume 1Gi --overlay network-policies")
    assert f"NetworkPolicy/{NAME}" in output and "No change" in install("-n kept")
    claim, template = kube.find_object(CLAIM), kube.find_object(DEPLOYMENT)["spec"]["template"]
    assert template["spec"]["containers"][1]["image"].endswith(f":{version('tiphys')}")
    kube.delete_object(named("v1", "Secret", "tiphys-s3"))
    install("-n kept")
    assert kube.find_object(DEPLOYMENT)["spec"]["template"] != template, "new keys need a new pod"
    assert "The namespace stays" in tiphys("uninstall -n kept --yes") and not kube.find_object(DEPLOYMENT)
    install("-n kept --kit --backup-volume 1Gi")
    install(f"-n kept --backup-claim {NAME}")
    assert "To enlarge" in install("-n kept --backup-volume 2Gi", code=1)
    assert "--backup-volume none" in install(f"-n kept {BUCKET}", code=1)
    install(f"-n kept --backup-volume none {BUCKET}")
    assert not kube.find_object(DEPLOYMENT) and kube.find_object(CLAIM) == claim
    assert "the bucket outside" in install("-n kept --backup-volume 1Gi", code=1)


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ("--backup-volume 100", "such as 100Gi"),
        ("--backup-volume none", "--s3-bucket"),
        ("--backup-claim A/b", "is not valid"),
        ("--backup-claim absent", "no PersistentVolumeClaim absent"),
        ("--backup-claim a --backup-volume 1Gi", "either"),
        ("--backup-gateway-image example.com/a:1", "needs one of them"),
        (f"--backup-volume 1Gi {BUCKET}", "a volume or a bucket"),
    ],
)
def test_bad_options_change_nothing(api, monkeypatch, options, message):
    kube = connect(api, monkeypatch, "refused")
    assert message in install(f"-n refused {options}", code=1)
    assert not kube.find_object(named("v1", "ConfigMap", "tiphys-install"))


def test_commands_reach_the_gateway_without_a_manual_forward(api, monkeypatch, tmp_path):
    kube = connect(api, monkeypatch, "tiphys")
    output = tiphys(f"install {IMAGE} --kit --skip-checks --timeout 0 --backup-volume 1Gi", code=1)
    assert f"Deployment/{NAME}: 0 of 1 pods are ready" in output
    assert "no ready pod" in check_s3.check(kube, None).text
    keys, template = kube.secret("tiphys-s3"), kube.find_object(DEPLOYMENT)["spec"]["template"]
    with GatewayPod(tmp_path, keys["accessKey"], keys["secretKey"]) as pod:
        kube.create_object(named("v1", "Pod", "gateway", **template))
        status = {"status": {"podIP": pod.host, "conditions": [{"type": "Ready", "status": "True"}]}}
        kube.call("PATCH", "/api/v1/namespaces/tiphys/pods/gateway/status", status, content_type=MERGE)
        generated = GeneratedArchive(pod.bucket).add()
        assert generated.back_up(1) in tiphys("backups list -n tiphys")
        finding = check_s3.check(kube, None)
        assert finding.level == "ok" and "no disaster recovery" in finding.fix[0]
        contents = {f"many/{number}": os.urandom(1 << 20) for number in range(8)}
        with bucket_of(kube) as bucket, ThreadPoolExecutor(8) as pool:
            list(pool.map(bucket.put, contents, contents.values()))
            assert list(pool.map(bucket.get, contents)) == list(contents.values())


def test_only_the_installers_claim_is_given_to_a_denied_gateway(api, monkeypatch):
    kube, created = connect(api, monkeypatch, "denied"), []
    install("-n denied --kit --backup-volume 1Gi")
    kube.create_object(named("v1", "Pod", "gateway", **kube.find_object(DEPLOYMENT)["spec"]["template"]))

    def set_status(name, **status):
        path = f"/api/v1/namespaces/denied/pods/{name}/status"
        kube.call("PATCH", path, {"status": status}, content_type=MERGE)

    def run(_kube, pod, create=kube.create_object):
        create(pod)
        created.append(pod)
        set_status(pod["metadata"]["name"], phase="Succeeded" if len(created) == 1 else "Failed")

    for code in (1, os.EX_NOPERM):
        assert not volume_owner.find_denied_gateway(kube)
        set_status("gateway", containerStatuses=[{"name": "proxy", "state": {"terminated": {"exitCode": code}}}])
    gateway = volume_owner.find_denied_gateway(kube)
    monkeypatch.setattr(type(kube), "create_object", run)
    volume_owner.change_owner(kube, gateway)
    assert created[0]["metadata"]["labels"] == gateway["metadata"]["labels"] | {
        "app.kubernetes.io/name": f"{NAME}-owner"
    }
    (container,) = created[0]["spec"]["containers"]
    assert "65532" in container["command"][-1] and container["securityContext"]["capabilities"]["add"] == ["CHOWN"]
    with pytest.raises(ToolError, match="A pod could not"):
        volume_owner.change_owner(kube, gateway)
    gateway["spec"]["volumes"][0]["persistentVolumeClaim"]["claimName"] = "shared"
    with pytest.raises(ToolError, match="the claim shared ignores fsGroup"):
        volume_owner.change_owner(kube, gateway)
    assert len(created) == 2 and not kube.find_object(created[0])


@pytest.mark.parametrize("volume", [{"size": "5Gi"}, {"existingClaim": "nfs", "image": "example.com/gateway:1"}])
def test_chart_and_installer_create_the_same_gateway(helm, volume):
    values = '{"omitRunAsUser": true, "nodeSelector": {"a": "b"}, "resources": {"gateway": {"limits": {"cpu": 3}}}}'
    company = {"commonLabels": {"app.kubernetes.io/name": "a", "team": "b"}, "priorityClassName": "c"}
    values = json.dumps(json.loads(values) | company | {"env": [{"name": "TZ", "value": "UTC"}]})
    own = {"backupVolume": volume | {"createSecret": False}, "networkPolicies": {"enabled": True}}
    chart = helm.objects(own | yaml.safe_load(values))
    installed = pack.load(pack.InstallOptions(("network-policies",), values=values, volume=volume), "team-a").objects
    specs = {item["kind"]: item.get("spec") for item in installed if item["metadata"]["name"] == NAME}
    assert specs == {kind: item.get("spec") for (kind, name), item in chart.items() if name == NAME}
    assert ("PersistentVolumeClaim" in specs) is ("size" in volume) and ("Secret", "tiphys-s3") not in chart
    assert f"{NAME}.team-a.svc:7070" in chart["ConfigMap", "tiphys-artifacts"]["data"]["default"]
    assert "artifactRepositoryRef" in chart["WorkflowTemplate", "check-cluster"]["spec"]


@pytest.mark.soak
def test_helm_keeps_the_keys_and_the_claim(helm, api, monkeypatch):
    kube, volume = connect(api, monkeypatch, "helm"), {"backupVolume": {"size": "1Gi"}}

    def apply(verb, values, ok=True):
        words = (verb, "tiphys", CHART, helm.image, "-n", "helm", "--disable-openapi-validation")
        return helm.run(*words, values=values, kubeconfig=api.settings.kubeconfig, ok=ok)

    assert "not both" in apply("install", {"backupVolume": {"size": "1Gi", "existingClaim": "a"}}, ok=False)
    assert "a volume or a bucket" in apply("install", volume | {"artifactRepository": {"bucket": "abc"}}, ok=False)
    kube.create_object(named("v1", "Secret", "own", stringData={"bucket": "outside"}))
    assert "the bucket outside" in apply("install", volume | {"s3": {"existingSecret": "own"}}, ok=False)
    assert "no disaster recovery" in apply("install", volume)
    keys = kube.secret("tiphys-s3")
    apply("upgrade", volume | {"commonLabels": {"team": "a"}})
    assert kube.secret("tiphys-s3") == keys
    helm.run("uninstall", "tiphys", "-n", "helm", "--keep-history", kubeconfig=api.settings.kubeconfig)
    assert "deletionTimestamp" not in kube.find_object(CLAIM)["metadata"] and not kube.find_object(DEPLOYMENT)
