"""Tests of the steps' Kubernetes client against a real API server: objects, patches, errors and exit codes."""

import base64
import subprocess
import sys
from contextlib import closing
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import pytest

from steps.clients.kube.errors import (
    Conflict,
    Forbidden,
    Invalid,
    NotFound,
    TooManyRequests,
    Unreachable,
    error_for_status,
)
from steps.cluster.model import client
from steps.cluster.model.client import Kube
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster, root_secret
from steps.core.errors import BadParameters, Temporary
from tests.help.local.apiserver import ApiServer


@pytest.fixture
def kube(kube: Kube) -> Kube:
    for resource in ("configmaps", "pods", "innodbclusters", "poddisruptionbudgets"):
        for item in kube.all(resource):
            kube.delete(resource, item["metadata"]["name"], grace_seconds=0)
    return kube


def config_map(name: str, labels: dict[str, str] | None = None, **data: str) -> dict[str, Any]:
    metadata = {"name": name, "labels": labels or {}}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data}


def pod(name: str, **labels: str) -> dict[str, Any]:
    container = {"name": "main", "image": "localhost/host:1", "command": ["sleep", "60"]}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "labels": labels},
        "spec": {"containers": [container]},
    }


def test_objects_can_be_created_listed_patched_and_deleted(kube: Kube) -> None:
    created = kube.create("configmaps", config_map("a", {"app": "x"}, one="1", two="2"))
    kube.create("configmaps", config_map("b", {"app": "y"}))
    assert kube.get("configmaps", "a")["data"] == {"one": "1", "two": "2"}
    assert [item["metadata"]["name"] for item in kube.all("configmaps", "app in (x,y)")] == ["a", "b"]
    assert [item["metadata"]["name"] for item in kube.all("configmaps", "app=y")] == ["b"]
    assert kube.patch("configmaps", "a", {"data": {"one": None, "three": "3"}})["data"] == {"two": "2", "three": "3"}
    assert kube.label("configmaps", "a", {"app": None, "env": "test"})["metadata"]["labels"] == {"env": "test"}
    assert kube.annotate("configmaps", "a", {"note": "n"})["metadata"]["annotations"] == {"note": "n"}
    with pytest.raises(Conflict):
        kube.delete("configmaps", "a", uid="00000000-0000-0000-0000-000000000000")
    kube.delete("configmaps", "a", uid=created["metadata"]["uid"])
    assert kube.find("configmaps", "a") is None


def test_patch_with_a_stale_resource_version_is_a_conflict(kube: Kube) -> None:
    created = kube.create("configmaps", config_map("a", one="1"))
    version = created["metadata"]["resourceVersion"]
    kube.patch("configmaps", "a", {"data": {"one": "2"}}, resource_version=version)
    with pytest.raises(Conflict):
        kube.patch("configmaps", "a", {"data": {"one": "3"}}, resource_version=version)
    assert kube.get("configmaps", "a")["data"]["one"] == "2"


def test_a_missing_object_is_a_bad_parameter(kube: Kube) -> None:
    with pytest.raises(NotFound, match="get configmaps/nix in namespace tiphys") as caught:
        kube.get("configmaps", "nix")
    assert caught.value.exit_code == 2


def test_missing_cluster_error_lists_the_existing_clusters(kube: Kube) -> None:
    with pytest.raises(BadParameters, match="Run deploy-cluster to create one"):
        kube.cluster("demo")
    for name in ("two", "one"):
        kube.create("innodbclusters", new_cluster(name, ClusterRequest(3, 2)))
    with pytest.raises(BadParameters, match="no InnoDBCluster 'demo'. Available clusters: one, two"):
        kube.cluster("demo")
    assert kube.cluster("one")["spec"]["instances"] == 3


def test_schema_violation_raises_invalid_with_the_field_name(kube: Kube) -> None:
    with pytest.raises(Invalid, match="spec.instances") as caught:
        kube.create("innodbclusters", new_cluster("demo", ClusterRequest(99, 2)))
    assert caught.value.exit_code == 2


def test_creating_an_object_twice_is_a_conflict(kube: Kube) -> None:
    kube.create("configmaps", config_map("a"))
    with pytest.raises(Conflict):
        kube.create("configmaps", config_map("a"))


def test_secret_values_are_decoded(kube: Kube) -> None:
    kube.create("secrets", root_secret("demo", "geheim"))
    assert kube.secret("demo-root") == {"rootUser": "root", "rootHost": "%", "rootPassword": "geheim"}
    raw = kube.get("secrets", "demo-root")["data"]["rootPassword"]
    assert base64.b64decode(raw) == b"geheim"


def test_servers_and_routers_are_selected_by_label(kube: Kube) -> None:
    label = {"mysql.oracle.com/cluster": "demo"}
    kube.create("pods", pod("demo-1", component="mysqld", **label))
    kind = "mysql.oracle.com/instance-type"
    kube.create("pods", pod("demo-0", component="mysqld", **label, **{kind: "group-member"}))
    kube.create("pods", pod("demo-reports-0", component="mysqld", **label, **{kind: "read-replica"}))
    kube.create("pods", pod("demo-router-x", component="mysqlrouter", **label))
    kube.create("pods", pod("other-0", component="mysqld", **{"mysql.oracle.com/cluster": "other"}))
    assert [item["metadata"]["name"] for item in kube.servers("demo")] == ["demo-0", "demo-1"]
    assert [item["metadata"]["name"] for item in kube.routers("demo")] == ["demo-router-x"]


def test_wrong_token_error_mentions_kubeconfig(api: ApiServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    wrong = tmp_path / "kubeconfig"
    wrong.write_text(api.settings.kubeconfig.read_text().replace(api.token(), "wrong"))
    monkeypatch.setenv("KUBECONFIG", str(wrong))
    with closing(client.connect("tiphys")) as kube, pytest.raises(Forbidden, match="Check KUBECONFIG") as caught:
        kube.get("configmaps", "a")
    assert caught.value.exit_code == 1


def test_stopped_server_is_a_temporary_error(tmp_path: Path) -> None:
    with ApiServer(tmp_path) as stopped:
        pass
    with pytest.raises(Unreachable, match="Connection refused") as caught, stopped.connect() as kube:
        kube.get("configmaps", "a")
    assert isinstance(caught.value, Temporary) and caught.value.exit_code == 75


def test_missing_kubeconfig_error_says_what_to_set(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.delenv("KUBECONFIG", raising=False)
    monkeypatch.delenv("KUBERNETES_SERVICE_HOST", raising=False)
    with pytest.raises(BadParameters, match="Set KUBECONFIG"):
        client.connect("tiphys")
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "missing"))
    with pytest.raises(BadParameters, match="missing is not usable"):
        client.connect("tiphys")


IN_A_POD = """
import sys
from steps.clients.kube.api import open_connection
from steps.clients.kube.loading import load_official_client
load_official_client()
account = sys.modules["kubernetes.config.incluster_config"]
account.SERVICE_TOKEN_FILENAME, account.SERVICE_CERT_FILENAME = sys.argv[1:]
connection = open_connection()
print(*connection.headers().values(), connection.request("GET", "/readyz").status)
print(sys.get_lazy_imports(), sys.get_lazy_imports_filter())
print(sorted({"pydantic", "oauthlib", "requests"} & sys.modules.keys()))
"""


def test_step_in_a_pod_connects_without_loading_unneeded_libraries(api: ApiServer, tmp_path: Path) -> None:
    (token := tmp_path / "token").write_text("expired")
    authority = api.home / f"apiserver-{api.settings.api_host}.crt"
    address = urlsplit(api.settings.api_tls_url)
    pod = {"KUBERNETES_SERVICE_HOST": address.hostname, "KUBERNETES_SERVICE_PORT": str(address.port)}
    done = subprocess.run([sys.executable, "-c", IN_A_POD, token, authority], capture_output=True, text=True, env=pod)
    assert done.stdout == "bearer expired 401\nnormal None\n[]\n", done.stderr


def test_exec_in_a_missing_pod_raises_not_found(kube: Kube) -> None:
    with pytest.raises(NotFound):
        kube.execute("nix", "main", ["true"])


@pytest.mark.parametrize(
    ("status", "kind", "exit_code"),
    [(401, Forbidden, 1), (403, Forbidden, 1), (404, NotFound, 2), (409, Conflict, 75), (422, Invalid, 2)]
    + [(429, TooManyRequests, 75), (500, Unreachable, 75), (503, Unreachable, 75)],
)
def test_each_status_maps_to_its_error_class(status: int, kind: type, exit_code: int) -> None:
    error = error_for_status(status, b'{"kind":"Status","message":"because"}', "get pods/a")
    assert type(error) is kind and error.exit_code == exit_code
    assert "because" in str(error) and "get pods/a" in str(error)
    assert "oops" in str(error_for_status(status, "oops", "x")), "a body that is not a Status is shown unchanged"
