"""Tests that compare the built-in Kustomize subset with `kubectl kustomize`."""

import subprocess
from pathlib import Path

import pytest

from tests.help.local.apiserver import needs_kubectl
from tests.help.tiphys.overlays import MANIFESTS, copy_with_few_workflows, named
from tiphys.install import kustomize, pack

pytestmark = pytest.mark.variation


@pytest.fixture(scope="module")
def manifests(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return copy_with_few_workflows(tmp_path_factory.mktemp("small"))


def assert_same_as_kubectl(folder: Path) -> None:
    output = subprocess.run(["kubectl", "kustomize", folder], capture_output=True, text=True, check=True).stdout
    assert named(kustomize.build(folder)) == named(kustomize._parsed(output))


@needs_kubectl
def test_full_manifests_are_built_as_kubectl_builds_them() -> None:
    assert_same_as_kubectl(MANIFESTS / "overlays" / "single-node")


# The ingress and TLS overlays include `production` and its network policies, so those are tested here too.
@needs_kubectl
@pytest.mark.parametrize("name", ["ingress-nginx", "ingress-alb", "webhook-tls", "github"])
def test_overlay_is_built_as_kubectl_builds_it(manifests: Path, name: str) -> None:
    assert_same_as_kubectl(manifests / "overlays" / name)


@needs_kubectl
def test_combined_components_are_built_as_kubectl_builds_them(manifests: Path) -> None:
    components = "".join(f"  - ../overlays/{name}/component\n" for name in ("github", "webhook-tls"))
    (manifests / "both").mkdir()
    (manifests / "both/kustomization.yaml").write_text(f"resources:\n  - ../base\ncomponents:\n{components}")
    assert_same_as_kubectl(manifests / "both")


@pytest.mark.parametrize("order", [("github", "webhook-tls"), ("webhook-tls", "github")])
def test_github_endpoint_uses_tls_in_either_overlay_order(order: tuple[str, str]) -> None:
    objects = named(pack.load(pack.InstallOptions(order, repository="a/b"), "tiphys").objects)
    source = objects["argoproj.io", "EventSource", "github"]
    assert pack.certificates(source) == {"tiphys-webhook-tls"}
    before = named(pack.load(pack.InstallOptions(("github",), repository="a/b"), "tiphys").objects)
    hook = source["spec"]["github"]["dispatch"]
    for field in ("serverCertSecret", "serverKeySecret"):
        del hook["webhook"][field]
    assert hook == before["argoproj.io", "EventSource", "github"]["spec"]["github"]["dispatch"], (
        "other fields must not change"
    )
