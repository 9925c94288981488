"""Tests that the kustomizations contain nothing that holds data, because `kubectl delete -k` deletes all of it."""

from pathlib import Path

import pytest
import yaml

from tests.help.tiphys.overlays import MANIFESTS
from tiphys.install import kustomize, pack

FILES = sorted(MANIFESTS.rglob(kustomize.KUSTOMIZATION))


@pytest.mark.parametrize("file", FILES, ids=lambda file: str(file.parent.relative_to(MANIFESTS)))
def test_kustomization_lists_no_namespace_cluster_claim_or_key(file: Path) -> None:
    # A listed folder has its own kustomization, which is another case of this test.
    listed = [file.parent / name for name in yaml.safe_load(file.read_text()).get("resources", [])]
    kinds = {item["kind"] for path in listed if path.is_file() for item in kustomize.read(path)}
    assert not kinds & {"Namespace", "InnoDBCluster", "PersistentVolumeClaim", "Secret"}


def test_installed_namespace_is_protected_from_gitops_tools() -> None:
    namespace = pack.load(pack.InstallOptions(), "orders").objects[0]
    assert (namespace["kind"], namespace["metadata"]["name"]) == ("Namespace", "orders")
    assert namespace["metadata"]["annotations"] == {
        "argocd.argoproj.io/sync-options": "Prune=false,Delete=false",
        "helm.sh/resource-policy": "keep",
        "kustomize.toolkit.fluxcd.io/prune": "disabled",
    }
