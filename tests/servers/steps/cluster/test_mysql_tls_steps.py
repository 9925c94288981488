"""Tests of the verification of certificates in the steps that use another account or check several clusters."""

import json
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from steps.clients.mysql.connection import SERVER_PORT, session
from steps.clients.mysql.tls import UnverifiedPeer
from steps.cluster.model.client import Kube
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster
from steps.cluster.state.operator.accounts import account_for
from steps.core.errors import StepError
from steps.runbooks.archive_binlogs.step import create_account
from steps.runbooks.check_all_clusters.step import check_all_clusters
from steps.runbooks.incident_report.step import incident_report
from tests.help.mysql.group import Server
from tests.help.mysql.tls import Present, cipher, credentials_for, fail_forwards, issued
from tests.help.mysql.tls import present as present  # Imported as a pytest fixture.

pytestmark = pytest.mark.usefixtures("present")


def test_archiver_account_verifies_the_server(
    server: Server, kube: Kube, present: Present, monkeypatch: pytest.MonkeyPatch
) -> None:
    present(issued())
    account = account_for(credentials_for(kube), "uid")
    with session(server.address, SERVER_PORT, credentials_for(kube)) as connection:
        create_account(connection, account)
    assert cipher(server, account)
    present(issued(subject="other"))
    assert cipher(server, account)
    present(issued(subject="third"))
    fail_forwards(monkeypatch)
    with pytest.raises(UnverifiedPeer):
        cipher(server, account)


def test_cluster_without_a_login_does_not_stop_the_check_of_the_others(
    kube: Kube, present: Present, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("STEP_OUTPUTS", str(tmp_path))
    present(issued())
    cluster = new_cluster("a-first", ClusterRequest(1, 0))
    cluster["spec"] |= {"secretName": "demo-ca"}
    kube.create("innodbclusters", cluster)
    with pytest.raises(StepError):
        check_all_clusters.function("tiphys")
    log = capsys.readouterr().err
    assert "a-first was not checked" in log and "check-passed" in log


@pytest.fixture
def incident(kube: Kube, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Callable[[], dict[str, Any]]:
    """Return a function that runs incident-report and returns its JSON report."""
    monkeypatch.setenv("STEP_OUTPUTS", str(tmp_path))
    kube.patch("innodbclusters", "demo", {"status": {"createTime": "2026-01-01T00:00:00Z"}}, subresource="status")

    def run() -> dict[str, Any]:
        return json.loads(
            incident_report.call(
                namespace="tiphys",
                cluster="demo",
                reason="",
                since="1h",
                wait_seconds=45,
                operator_namespace="mysql-operator",
            ).json.read_text()
        )

    return run


@pytest.mark.variation
@pytest.mark.parametrize("issuer", ["demo", "other"])
def test_incident_report_queries_a_verified_server(
    present: Present, incident: Callable[[], dict[str, Any]], issuer: str
) -> None:
    present(issued() if issuer == "demo" else issued(subject=issuer))
    report = incident()
    assert (report["primary"], report["online"]) == ("demo-0", 1) and "not verified" not in json.dumps(report)


@pytest.mark.variation
def test_incident_report_says_that_verification_prevented_its_queries(
    present: Present,
    incident: Callable[[], dict[str, Any]],
    capsys: pytest.CaptureFixture[str],
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    present(issued(subject="other"))
    fail_forwards(monkeypatch)
    report = incident()
    assert report["cause"] == "unknown" and "did not report ONLINE" not in report["summary"]
    assert "verification of certificates" in report["summary"] and "state of the group is unknown" in report["summary"]
    assert (
        "The certificate of demo-0 could not be verified" in report["advice"]
        and "once the servers respond" not in report["advice"]
    )
    assert [member["state"] for member in report["members"]] == ["not verified"]
    assert "root account could not be read" not in json.dumps(report)
    assert "election-awaited" not in capsys.readouterr().err
