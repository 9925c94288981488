"""Tests of how incident-report collects data, with its own RBAC roles and with sources that fail or hang."""

import json
import socket
import threading
from collections.abc import Iterator
from contextlib import closing
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
import yaml
from click.testing import CliRunner

from steps.cluster.model.client import Kube, connect
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster, root_secret
from steps.orchestration.incident_analysis import collect
from steps.orchestration.incident_analysis.collect import Collector
from steps.runbooks.incident_report.step import incident_report
from tests.help import PROJECT
from tests.help.local.apiserver import ApiServer, pod
from tests.help.local.platform import own_subnet
from tests.help.tiphys.rbac_proxy import acting_as
from tests.help.workflows.roles import documents

KIT = [item for item in documents("roles.yaml") if not item["kind"].startswith("Cluster")]
GRANT = PROJECT / "manifests/examples/operator-log.yaml"
ADDRESS = f"{own_subnet(98)}.77"
PASSWORD = "Ti7-correct-horse"
SINCE = datetime.now(UTC) - timedelta(hours=1)


def add_pod(
    api: ApiServer, kube: Kube, name: str, status: dict[str, Any], logs: dict[str, str], container: str = "mysql"
) -> None:
    manifest = pod(name, kube.namespace, nodeName="node-1")
    manifest["spec"]["containers"][0]["name"] = container
    manifest["metadata"]["labels"] = {"mysql.oracle.com/cluster": "demo", "component": "mysqld"}
    folder = api.home / "pods" / kube.create("pods", manifest)["metadata"]["uid"]
    statuses = {"podIP": ADDRESS, "containerStatuses": [{"name": container, "restartCount": 1, **status}]}
    kube.patch("pods", name, {"status": statuses}, subresource="status")
    folder.mkdir(parents=True)
    for file, text in logs.items():
        (folder / file).write_text(text)


@pytest.fixture(scope="module", autouse=True)
def cluster(api: ApiServer, kube: Kube) -> None:
    """Create an operator, and a cluster whose server is in a crash loop after an OOM kill."""
    kube.create("innodbclusters", new_cluster("demo", ClusterRequest(1, 0)))
    kube.patch("innodbclusters", "demo", {"status": {"createTime": SINCE.isoformat()}}, subresource="status")
    kube.create("secrets", root_secret("demo", PASSWORD))
    ended = {"exitCode": 137, "reason": "OOMKilled", "finishedAt": datetime.now(UTC).isoformat()}
    status = {"state": {"waiting": {"reason": "CrashLoopBackOff"}}, "lastState": {"terminated": ended}}
    last = "".join(f"line {number}\n" for number in range(1000)) + f"last words {PASSWORD}\n"
    add_pod(api, kube, "demo-0", status, {"mysql.log": last, "mysql.prev.log": "the run before\n"})
    kube.create("namespaces", {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "mysql-operator"}})
    logs = {"mysql-operator.log": "diag instance demo-0\ndiag instance shop-0\n"}
    add_pod(api, kube.within("mysql-operator"), "renamed-abc", {"state": {"running": {}}}, logs, "mysql-operator")


@pytest.fixture
def outputs(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    monkeypatch.setenv("STEP_OUTPUTS", str(tmp_path))
    yield tmp_path


def run(*options: str) -> Any:
    return CliRunner().invoke(incident_report, ["--namespace=tiphys", "--wait-seconds=0", *options])


def test_team_kit_reports_a_cluster_that_is_down_and_lists_what_is_forbidden(api: ApiServer, outputs: Path) -> None:
    with acting_as(api, "tiphys-incidents", KIT) as account:
        result = run("--cluster=demo", "--reason=tried password=hunter2")
    assert result.exit_code == 0, result.output
    assert [(outputs / name).read_text() for name in ("cause", "health", "primary")] == ["oom-killed", "critical", ""]
    assert account.writes == []
    assert {path for _, path in account.denied} == {
        "/api/v1/nodes",
        "/api/v1/nodes/node-1",
        "/api/v1/namespaces/mysql-operator/pods",
    }
    gaps = {gap["source"]: gap for gap in json.loads((outputs / "report.json").read_text())["not_collected"]}
    assert "--only-node-permissions" in gaps["Node conditions"]["remedy"]
    assert "operator-log.yaml" in gaps["Log of the operator"]["remedy"]
    assert "unavailable" in gaps["View and GTID set of demo-0"]["reason"]
    assert "hunter2" not in result.output + (outputs / "report.html").read_text()


def test_report_is_written_if_everything_is_forbidden(api: ApiServer, outputs: Path) -> None:
    with acting_as(api, "stranger", KIT):
        assert run("--cluster=demo").exit_code == 0
    assert (outputs / "cause").read_text() == "unknown"
    assert "Role tiphys-incidents" in (outputs / "report.html").read_text()


@pytest.mark.usefixtures("outputs")
def test_misspelled_cluster_is_refused_with_the_names_that_exist() -> None:
    result = run("--cluster=deom")
    assert result.exit_code == 2 and "Available clusters: demo" in result.output


def test_deleted_cluster_is_reported_while_its_events_exist(kube: Kube, outputs: Path) -> None:
    subject = {"kind": "InnoDBCluster", "name": "gone", "namespace": "tiphys"}
    kube.create("events", {"apiVersion": "v1", "kind": "Event", "metadata": {"name": "a"}, "involvedObject": subject})
    assert run("--cluster=gone").exit_code == 0
    assert (outputs / "cause").read_text() == "cluster-deleted"


def test_example_grant_is_enough_for_the_operators_log(api: ApiServer) -> None:
    grant = list(yaml.safe_load_all(GRANT.read_text()))
    with acting_as(api, "tiphys-incidents", grant, "mysql-operator"), closing(connect("tiphys")) as kube:
        assert (
            Collector(ClusterHandle(kube, "demo"), "mysql-operator").collect(SINCE).operator_log
            == "diag instance demo-0\n"
        )


def test_long_log_of_a_crash_loop_keeps_the_newest_lines(kube: Kube, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(collect, "LOG_BYTES", 1000)
    collector = Collector(ClusterHandle(kube, "demo"), "mysql-operator")
    evidence = collector.collect(SINCE)
    (text,) = evidence.logs.values()
    assert text.endswith(f"last words {PASSWORD}\n") and len(text) < 1000 and PASSWORD in collector.secrets
    assert "Only the last 50 lines were read." in [gap.reason for gap in evidence.gaps]


def test_hung_sources_do_not_cost_the_others(kube: Kube, monkeypatch: pytest.MonkeyPatch) -> None:
    release = threading.Event()
    monkeypatch.setattr(Kube, "routers", lambda *_: release.wait())
    # Like a frozen server, this socket accepts connections and never answers.
    with socket.create_server((ADDRESS, 3306)):
        try:
            evidence = Collector(ClusterHandle(kube, "demo"), "mysql-operator", seconds=3).collect(SINCE)
        finally:
            release.set()
    gaps = {gap.source: gap.reason for gap in evidence.gaps}
    assert gaps["Router pods"] == "No response within 3 s." and "View and GTID set of demo-0" in gaps
    assert evidence.logs and evidence.operator_log
