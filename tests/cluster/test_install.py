"""Tests of install, reinstall, overlay changes and uninstall with the `tiphys` command on a real API server.

The test needs Argo's CRDs and kube-controller-manager, which deletes the namespace. It needs no nodes or Argo
controllers, so it installs with --no-wait.
"""

import json
import os
import subprocess
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner

from tests.help.tiphys.install import IMAGE
from tiphys.cli import cli
from tiphys.install import pack
from tiphys.reference import rights

Object = dict[str, Any]
KUBECONFIG = "TIPHYS_E2E_KUBECONFIG"
Kubectl = Callable[..., str]
KINDS = "eventbus,eventsources,sensors,workflowtemplates,cronworkflows"
EVERYWHERE = f"{KINDS},roles,rolebindings,serviceaccounts,configmaps,secrets,networkpolicies,poddisruptionbudgets"


@pytest.fixture
def kubectl(monkeypatch: pytest.MonkeyPatch) -> Iterator[Kubectl]:
    named = os.environ.get(KUBECONFIG, "")
    if not named:
        pytest.skip("no cluster was specified; run make e2e-parts KUBECONFIG=/path/to/kubeconfig")
    monkeypatch.setenv("KUBECONFIG", named)

    def call(*words: str) -> str:
        return subprocess.run(["kubectl", *words], capture_output=True, text=True, check=True).stdout

    if "workflowtemplates.argoproj.io" not in call("get", "crd", "-o", "name"):
        pytest.skip("Argo is not installed; `tiphys doctor` explains how to install it")
    if call("get", "namespace", "tiphys", "--ignore-not-found").strip():
        pytest.skip("the namespace tiphys already exists, and this test would modify it")
    yield call
    if call("-n", "tiphys", "get", "configmap", "tiphys-install", "--ignore-not-found").strip():
        run("uninstall", "--yes", "--force")
    call("delete", "namespace", "tiphys", "--ignore-not-found")


def run(*words: str, code: int = 0) -> str:
    done = CliRunner().invoke(cli, words)
    assert done.exit_code == code, (done.exit_code, done.output[-2000:], done.exception)
    return done.output


def install(*words: str) -> tuple[str, float]:
    began = time.monotonic()
    return run("install", "--no-wait", "--skip-checks", IMAGE, *words), round(time.monotonic() - began, 1)


def actual_rights(kubectl: Kubectl, account: str, folder: Path) -> set[tuple[object, ...]]:
    """Return an account's permissions as the API server reports them, without those that all accounts have."""
    review = {
        "apiVersion": "authorization.k8s.io/v1",
        "kind": "SelfSubjectRulesReview",
        "spec": {"namespace": "tiphys"},
    }
    (folder / "review.json").write_text(json.dumps(review))
    path = "/apis/authorization.k8s.io/v1/selfsubjectrulesreviews"
    words = ("create", "--raw", path, "-f", str(folder / "review.json"))
    answer = json.loads(kubectl(*words, f"--as=system:serviceaccount:tiphys:{account}"))
    return {
        (group, resource, tuple(rule.get("resourceNames") or ()), verb)
        for rule in answer["status"]["resourceRules"]
        for group in rule["apiGroups"]
        for resource in rule["resources"]
        for verb in rule["verbs"]
        if not resource.startswith("selfsubject")
    }


def test_install_is_idempotent_reports_conflicts_and_uninstalls_cleanly(
    kubectl: Kubectl, figures: list[dict[str, object]], tmp_path: Path
) -> None:
    assert "0 would be unchanged" in install("--dry-run")[0]
    assert kubectl("get", "namespace", "tiphys", "--ignore-not-found") == ""
    first, first_seconds = install("--node-permissions")
    assert "0 changed, 0 unchanged, 0 removed" in first
    again, again_seconds = install()
    assert "No change" in again

    objects = pack.load(pack.InstallOptions(), "tiphys").objects
    accounts = [item["metadata"]["name"] for item in objects if item["kind"] == "ServiceAccount"]
    for account in accounts:
        documented = {(item.group, item.resource, item.names, item.verb) for item in rights.rights_of(account, objects)}
        assert actual_rights(kubectl, account, tmp_path) == documented, f"docs/rights.md is wrong about {account}"

    kubectl("-n", "tiphys", "patch", "configmap", "tiphys-settings", "-p", '{"data":{"drills":"off"}}')
    kubectl(
        "-n", "tiphys", "patch", "eventbus", "default", "--type=merge", "-p", '{"spec":{"jetstream":{"replicas":5}}}'
    )
    refused = run("install", "--no-wait", "--skip-checks", code=1)
    assert ".spec.jetstream.replicas" in refused and "kubectl-patch" in refused
    install("--force-conflicts", "--overlay", "production")
    bus = json.loads(kubectl("-n", "tiphys", "get", "eventbus", "default", "-o", "json"))
    assert bus["spec"]["jetstream"]["replicas"] == 3
    assert '"drills": "off"' in kubectl("-n", "tiphys", "get", "configmap", "tiphys-settings", "-o", "json")
    fewer, _ = install("--overlay", "single-node")
    # The production overlay adds seven NetworkPolicies and two PodDisruptionBudgets.
    assert " unchanged, 9 removed" in fewer
    assert kubectl("-n", "tiphys", "get", "networkpolicies,poddisruptionbudgets", "-o", "name") == ""

    began = time.monotonic()
    assert "The namespace stays" in run("uninstall", "--yes")
    left = kubectl("-n", "tiphys", "get", EVERYWHERE, "-o", "name", "--ignore-not-found").split()
    assert [item for item in left if "kube-root-ca" not in item and not item.endswith("/default")] == []
    assert "tiphys" not in kubectl("get", "clusterroles,clusterrolebindings", "-o", "name")
    figures.append(
        {
            "what": "install",
            "objects": first.partition(" objects: ")[0].rpartition("\n")[2],
            "install_seconds": first_seconds,
            "again_seconds": again_seconds,
            "uninstall_seconds": round(time.monotonic() - began, 1),
        }
    )
