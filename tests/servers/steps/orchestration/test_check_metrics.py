"""Tests of the hourly check's metric values and of the backup age limit, against an API server."""

import json
import uuid
from datetime import timedelta
from xml.etree import ElementTree

import pytest

from steps.backups.status.max_age import read_backup_limit
from steps.clients.kube.errors import error_for_status
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster
from steps.core.errors import FoundCritical, StepError
from steps.core.runbook import declarations
from steps.runbooks.check_all_clusters.step import check_all_clusters
from steps.runbooks.check_cluster import step
from steps.runbooks.deploy_cluster.step import create_or_update
from tests.help.tiphys.fleet import add_cluster, add_namespace, declare
from tests.help.workflows.roles import may, roles_of


@pytest.fixture
def team(kube, tmp_path, monkeypatch):
    monkeypatch.setenv("STEP_OUTPUTS", str(tmp_path))
    monkeypatch.delenv("S3_BUCKET", raising=False)
    return add_namespace(kube, f"team-{uuid.uuid4().hex[:6]}")


def add_schedule(team, hours):
    arguments = {"parameters": [{"name": "template", "value": "backup"}, {"name": "max-age-hours", "value": hours}]}
    spec = {"schedules": ["0 1 * * 0"], "workflowSpec": {"workflowTemplateRef": {"name": "x"}, "arguments": arguments}}
    kind = {"apiVersion": "argoproj.io/v1alpha1", "kind": "CronWorkflow"}
    team.create("cronworkflows", {**kind, "metadata": {"name": "nightly-backup"}, "spec": spec})


def add_stopped_cluster(team, name):
    """Create a cluster with scheduled backups and a Secret, but no servers."""
    cluster = new_cluster(name, ClusterRequest(1, 0))
    cluster["metadata"].setdefault("labels", {})["tiphys.dev/backups"] = "on"
    team.create("innodbclusters", cluster)
    metadata, data = {"name": cluster["spec"]["secretName"]}, {"rootUser": "root", "rootPassword": "unused"}
    team.create("secrets", {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": data})


def entries(error):
    return {entry["cluster"]: entry for entry in json.loads(error.value.outputs.cluster_metrics)}


def test_failed_check_has_values_for_stopped_and_missing_clusters(team, fast_clock):
    add_schedule(team, "180")
    add_stopped_cluster(team, "shop")
    declare(team, gone="")
    with pytest.raises(FoundCritical) as error:
        check_all_clusters.function(team.namespace)
    shop, gone, outputs = entries(error)["shop"], entries(error)["gone"], error.value.outputs
    assert (shop["health-level"], shop["members-online"], shop["checked"]) == ("2", "0", "1")
    assert (shop["backup-max-age"], shop["backup-timestamp"]) == (str(180 * 3600), "-1")
    assert (gone["health-level"], gone["critical"], gone["backup-max-age"]) == ("2", "1", "0")
    findings = json.loads(outputs.critical_findings)
    assert {finding["cluster"] for finding in findings} == {"shop", "gone"}
    assert int(shop["critical"]) + 1 == outputs.critical == len(findings)


@pytest.mark.parametrize(
    ("command", "arguments"), [(step.check_cluster, ("shop", "critical", False)), (check_all_clusters, ())]
)
def test_junit_time_includes_the_examination(team, fast_clock, tmp_path, monkeypatch, command, arguments):
    def slow_examine(*values):
        fast_clock.sleep(1000)
        return examine(*values)

    examine = step.examine
    monkeypatch.setattr(f"{command.function.__module__}.examine", slow_examine)
    add_stopped_cluster(team, "shop")
    with pytest.raises(FoundCritical):
        command.function(team.namespace, *arguments)
    assert float(ElementTree.parse(tmp_path / "report.xml").getroot()[0].get("time")) >= 1000


def test_cluster_is_skipped_until_its_deployment_has_ended(team, fast_clock, monkeypatch):
    run = {"apiVersion": "argoproj.io/v1alpha1", "kind": "Workflow", "metadata": {"name": "deploy"}}
    team.create("workflows", {**run, "spec": {"workflowTemplateRef": {"name": "deploy-cluster"}}})
    with monkeypatch.context() as patch:
        patch.setenv("TIPHYS_WORKFLOW", "deploy")
        create_or_update(ClusterHandle(team, "shop"), ClusterRequest(1, 0), earlier=None)
    assert check_all_clusters.function(team.namespace).findings == 0
    team.patch("workflows", "deploy", {"status": {"phase": "Failed"}})
    with pytest.raises(FoundCritical, match="shop"):
        check_all_clusters.function(team.namespace)


def test_cluster_without_its_secret_does_not_hide_the_others(team, fast_clock):
    add_cluster(team, "broken")
    add_stopped_cluster(team, "shop")
    with pytest.raises(StepError, match="broken") as error:
        check_all_clusters.function(team.namespace)
    assert not isinstance(error.value, FoundCritical)
    assert {name: entry["checked"] for name, entry in entries(error).items()} == {"broken": "0", "shop": "1"}
    assert error.value.outputs.clusters == "shop=critical"


@pytest.mark.parametrize(
    ("value", "hours", "warns"),
    [
        (None, 30, False),
        (" 180 ", 180, False),
        (12, 12, False),
        ("0", 30, False),
        ("8d", 30, True),
        ("9" * 30, 30, True),
    ],
)
def test_backup_limit_is_that_of_the_schedule_or_the_default(team, capsys, value, hours, warns):
    if value is not None:
        add_schedule(team, value)
    assert read_backup_limit(team) == timedelta(hours=hours)
    assert ("Set it to a number" in capsys.readouterr().err) == warns


def test_backup_limit_is_the_default_if_the_role_is_outdated(team, capsys, monkeypatch):
    def denied(self, resource, name):
        raise error_for_status(403, "forbidden", f"get {resource}/{name}")

    monkeypatch.setattr(Kube, "get", denied)
    assert read_backup_limit(team) == timedelta(hours=30)
    assert "Apply the Tiphys roles again" in capsys.readouterr().err


def test_account_of_the_hourly_check_allows_its_requests_but_no_deletion(team, fast_clock, monkeypatch):
    account = declarations()["check-all-clusters-once"].account
    add_schedule(team, "180")
    add_stopped_cluster(team, "shop")
    requests, send = [], Kube._call

    def record(kube, method, path, *rest, **options):
        requests.append((method, path))
        return send(kube, method, path, *rest, **options)

    monkeypatch.setattr(Kube, "_call", record)
    with pytest.raises(FoundCritical):
        check_all_clusters.function(team.namespace)
    assert requests and [each for each in requests if not may(account, *each)] == []
    rules = [rule for role in roles_of(account) for rule in role["rules"]]
    assert [rule for rule in rules if "delete" in rule["verbs"] or "pods/eviction" in rule["resources"]] == []
