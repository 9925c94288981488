"""Tests that a first installation needs the step image's name, and that an upgrade keeps it."""

import json
import re
import shutil
import subprocess
from importlib.metadata import version

import pytest
import yaml

from tests.help import PROJECT
from tests.help.local.apiserver import needs_kubectl
from tests.help.tiphys.helm import CHART, helm
from tests.help.tiphys.install import ARGO, MERGE, connect, install, named, small_pack, tiphys, versions
from tests.help.tiphys.overlays import MANIFESTS, copy_with_few_workflows
from tiphys.install import images

pytestmark = pytest.mark.variation

__all__ = ["helm", "small_pack"]

VERSION = version("tiphys")
PRELOADED = "ghcr.io/tiphys/step"
WITHOUT_IMAGE = "install -n orders --kit --no-wait --skip-checks"


@pytest.fixture
def team(own_api, monkeypatch, small_pack):
    return connect(own_api, monkeypatch, "orders")


def images_in(text):
    return set(re.findall(r'\bimage"?: "?([\w./:@-]+)', text))


def installed_images(kube):
    return images_in(json.dumps([item["spec"] for item in kube.objects_of(kube.resource(ARGO, "WorkflowTemplate"))]))


def kustomized(folder):
    return subprocess.run(["kubectl", "kustomize", folder], capture_output=True, text=True, check=True).stdout


def test_first_install_without_the_image_changes_nothing(team):
    before = versions(team, "v1", "ConfigMap", "Secret", "ServiceAccount")
    assert "add --step-image" in tiphys(f"{WITHOUT_IMAGE} --backup-volume 1Gi", code=1)
    assert versions(team, "v1", "ConfigMap", "Secret", "ServiceAccount") == before
    assert "because --step-image was not given" in tiphys("doctor -n orders --kit", code=31)


def test_upgrade_keeps_an_image_that_the_earlier_release_did_not_save(team):
    install(f"-n orders --kit --step-image {PRELOADED}")
    parent = team.path_of(named("v1", "ConfigMap", "tiphys-install"))
    team.call("PATCH", parent, {"data": {"step-image": None}}, content_type=MERGE)
    old = json.dumps({"spec": team.template("backup")["spec"]}).replace(f"step:{VERSION}", "step:0.9.0")
    team.call("PATCH", team.path_of(named(ARGO, "WorkflowTemplate", "backup")), json.loads(old), content_type=MERGE)

    tiphys(f"{WITHOUT_IMAGE} --force-conflicts")
    assert installed_images(team) == {f"{PRELOADED}:{VERSION}"}
    assert team.config_map("tiphys-install")["step-image"] == PRELOADED


def test_helm_upgrade_keeps_the_repository_and_takes_the_new_tag(helm, team):
    def run(verb, values, ok=True):
        words = (verb, "tiphys", CHART, "-n", "orders", "--disable-openapi-validation")
        return helm.run(*words, values=values, kubeconfig=team.where.kubeconfig, ok=ok)

    assert "set image.repository" in run("install", {}, ok=False)
    assert versions(team, ARGO, "WorkflowTemplate") == {}
    run("install", {"image": {"repository": "mirror.test:5000/step", "tag": "0.9.0", "digest": "sha256:" + "0" * 64}})
    run("upgrade", {"commonLabels": {"team": "a"}})
    assert installed_images(team) == {f"mirror.test:5000/step:{VERSION}"}


@needs_kubectl
def test_documented_kustomization_names_the_image_everywhere(tmp_path):
    snippet = re.search(r"```yaml\n(namespace: orders\n.*?)```", (PROJECT / "docs/helm.md").read_text(), re.S)[1]
    shutil.copytree(MANIFESTS, tmp_path / "manifests")
    (tmp_path / "mine").mkdir()
    (tmp_path / "mine/kustomization.yaml").write_text(snippet)
    text = kustomized(tmp_path / "mine")
    assert images_in(text) == {f"registry.example.com/tiphys-step:{VERSION}"} and images.STEP not in text


@needs_kubectl
def test_release_workflow_names_its_image_in_the_chart_and_the_kit(helm, tmp_path):
    steps = yaml.safe_load((PROJECT / ".github/workflows/release.yml").read_text())["jobs"]["publish"]["steps"]
    (script,) = (step["run"] for step in steps if "Chart.yaml" in step.get("run", ""))
    chart = shutil.copytree(CHART, tmp_path / "charts/tiphys")
    manifests = copy_with_few_workflows(tmp_path)
    subprocess.run(
        [shutil.which("bash"), "-ec", script], cwd=tmp_path, env={"GITHUB_REPOSITORY_OWNER": "Dba"}, check=True
    )
    kit = kustomized(manifests / "kit")
    assert images_in(kit) == {f"ghcr.io/dba/step:{VERSION}"}
    assert "activate-schedules" in kit
    assert images_in(helm.run("template", "tiphys", chart)) == {f"ghcr.io/dba/step:{VERSION}"}
