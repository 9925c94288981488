"""Tests of the images that cluster pods use on Kubernetes, and of each role's command in the combined image."""

import sys
from pathlib import Path
from typing import Any

import pytest

from tiphys.local.containers import entrypoint
from tiphys.local.containers.entrypoint import UnknownRole, launch_of
from tiphys.local.containers.mycnf import Identity, compose
from tiphys.local.innodbcluster import names
from tiphys.local.innodbcluster.names import POD
from tiphys.local.innodbcluster.spec import parse
from tiphys.local.mysql import packages as mysql_packages
from tiphys.local.operator import pod_overrides
from tiphys.local.operator.pod_overrides import PROGRAM, override_images
from tiphys.local.operator.workloads import router_deployment, stateful_set

IMAGE = "registry.example/mysql-local"
POD_ENV = {"POD_NAME": "demo-2", "POD_NAMESPACE": "here", "POD_UID": "u1", "POD_IP": "10.244.1.7"}
CLUSTER = {
    "apiVersion": "mysql.oracle.com/v2",
    "kind": "InnoDBCluster",
    "metadata": {"name": "demo", "namespace": "here", "uid": "5c1f"},
    "spec": {
        "secretName": "demo-root",
        "version": "9.7.4",
        "podSpec": {"containers": [{"name": "own", "image": "registry.example/own:1"}]},
    },
}


def template(monkeypatch: pytest.MonkeyPatch, image: str, result: str = "servers") -> dict[str, Any]:
    monkeypatch.setenv(pod_overrides.IMAGE, image)
    obj = stateful_set(parse(CLUSTER), 5) if result == "servers" else router_deployment(parse(CLUSTER), 1)
    pod: dict[str, Any] = obj["spec"]["template"]["spec"]
    return pod


def test_pods_use_oracles_images_by_default(monkeypatch: pytest.MonkeyPatch) -> None:
    pod = template(monkeypatch, "")
    images = {entry["name"]: entry["image"] for entry in pod["containers"] + pod["initContainers"]}
    assert images["mysql"] == f"{names.SERVER_IMAGE}:9.7.4"
    assert images["sidecar"] == f"{names.OPERATOR_IMAGE}:9.7.4"
    assert "securityContext" not in pod


def test_image_override_runs_each_role_with_the_cluster_version(monkeypatch: pytest.MonkeyPatch) -> None:
    pods = [template(monkeypatch, IMAGE), template(monkeypatch, IMAGE, "routers")]
    overridden = [
        entry
        for pod in pods
        for entry in [*pod.get("initContainers", []), *pod["containers"]]
        if entry["name"] != "own"
    ]
    assert {entry["name"]: entry["command"] for entry in overridden} == {
        "initmysql": [PROGRAM, "initmysql"],
        "mysql": [PROGRAM, "server"],
        "sidecar": [PROGRAM, "sidecar"],
        "router": [PROGRAM, "router"],
    }
    assert {entry["image"] for entry in overridden} == {f"{IMAGE}:9.7.4"}
    for entry in overridden:
        variables = [item["name"] for item in entry["env"]]
        assert set(POD) <= set(variables) and len(variables) == len(set(variables))
        assert {"name": "tmp", "mountPath": "/tmp"} in entry["volumeMounts"]
        assert entry["resources"]["requests"]["cpu"] == ("500m" if "mysql" in entry["name"] else "50m")
        assert entry["securityContext"]["readOnlyRootFilesystem"] and entry["securityContext"]["capabilities"]
    own = next(entry for entry in pods[0]["containers"] if entry["name"] == "own")
    assert own == {"name": "own", "image": "registry.example/own:1"}
    for pod in pods:
        assert pod["securityContext"]["runAsNonRoot"] and pod["securityContext"]["fsGroup"] == pod_overrides.USER
        assert {"name": "tmp", "emptyDir": {}} in pod["volumes"]


def test_image_override_keeps_the_backup_name() -> None:
    container = {"name": "operator-backup-job", "image": f"{names.OPERATOR_IMAGE}:9.7.4", "command": ["backup", "b1"]}
    (result,) = override_images({"containers": [container]}, IMAGE)["containers"]
    assert result["command"] == [PROGRAM, "backup", "b1"]


@pytest.mark.parametrize(
    ("argv", "module", "rest"),
    [
        (["sidecar"], "sidecar", ["/var/run/mysqld/mysql.sock"]),
        (["router", "mysqlrouter"], "router_start", [f"{names.ROUTER_IMAGE}:VERSION"]),
        (["backup", "b1"], "backup_run", ["b1", "/mysqlsh/.aws"]),
    ],
)
def test_role_launches_its_helper_module(argv: list[str], module: str, rest: list[str]) -> None:
    version = mysql_packages.ensure().version
    result = launch_of(argv, POD_ENV, version)
    expected = ["--namespace", "here", "--pod", "demo-2", *[word.replace("VERSION", version) for word in rest]]
    assert list(result.argv) == [sys.executable, "-m", f"tiphys.local.containers.{module}", *expected]


def test_init_container_uses_a_subfolder_of_its_volume() -> None:
    version = mysql_packages.ensure().version
    result = launch_of(["initmysql", "mysqld"], {**POD_ENV, "MYSQL_INITIALIZE_ONLY": "1"}, version)
    assert list(result.argv)[-2:] == ["/var/lib/mysql/data", f"{names.SERVER_IMAGE}:{version}"]


def test_server_uses_its_pod_ip_for_group_communication(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    run = tmp_path / "run"
    run.mkdir()
    (run / "mysql.sock.lock").write_text("1")
    monkeypatch.setattr(entrypoint, "FOLDERS", {"/var/lib/mysql": tmp_path / "data", "/var/run/mysqld": run})
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    mysql = mysql_packages.ensure()
    environ = {**POD_ENV, names.BASE_SERVER_ID: "100"}
    result = launch_of(["server", "mysqld", "--max-connections=77"], environ, mysql.version)
    config = (tmp_path / "my.cnf").read_text()
    for line in ("server_id=102", "bind_address=10.244.1.7", "loose_group_replication_local_address=10.244.1.7:3306"):
        assert f"{line}\n" in config
    assert "admin_address" not in config and "127.0.0.0/8" not in config
    assert f"--defaults-file={tmp_path / 'my.cnf'}" in result.argv and result.argv[-1] == "--max-connections=77"
    assert not (run / "mysql.sock.lock").exists()
    assert "PATH" not in result.env


def test_local_group_communication_uses_the_admin_port(tmp_path: Path) -> None:
    text = compose(Identity("127.71.2.3", 1, tmp_path, tmp_path, tmp_path / "s", tmp_path / "p"), None)
    assert "loose_group_replication_ip_allowlist=127.0.0.0/8\n" in text
    assert f"loose_group_replication_local_address={names.group_address('127.71.2.3')}\n" in text
    assert f"admin_port={names.group_port('127.71.2.3')}\n" in text


@pytest.mark.parametrize(
    ("argv", "environ", "message"),
    [
        ([], POD_ENV, "unknown role ''"),
        (["mysqld"], POD_ENV, "unknown role 'mysqld'; valid roles: operator, backup"),
        (["sidecar"], {**POD_ENV, "POD_IP": ""}, "role sidecar requires POD_IP"),
    ],
)
def test_unknown_role_or_missing_variable_is_rejected(argv: list[str], environ: dict[str, str], message: str) -> None:
    with pytest.raises(UnknownRole, match=message):
        launch_of(argv, environ, "9.7.4")
