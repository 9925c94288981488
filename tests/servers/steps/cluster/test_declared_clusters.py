"""Tests of steps that act on clusters declared in the ConfigMap tiphys-clusters, against an API server."""

import json
import uuid
from datetime import UTC, datetime
from types import SimpleNamespace

import pytest

from steps.clients.kube.errors import error_for_status
from steps.clients.mysql.connection import Credentials
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.resource import Cluster
from steps.cluster.state.cluster_set import ClusterSet
from steps.cluster.state.divergence import MemberComparison
from steps.core.errors import FoundCritical, Refused
from steps.drills import guards
from steps.drills.faults.registry import get_fault
from steps.drills.workload.app_endpoint import find_app_endpoint
from steps.orchestration.schedules.start import ScheduleProblem
from steps.runbooks.archive_binlogs.step import _ClusterWatch
from steps.runbooks.check_all_clusters.step import check_all_clusters
from steps.runbooks.game_day import steady_state
from steps.runbooks.game_day.preflight import game_day_preflight
from steps.runbooks.prune_backups.step import prune_backups
from steps.runbooks.schedule_binlogs.step import reconcile
from steps.runbooks.start_for_clusters.step import start_for_clusters
from tests.help.drills.facts import topology
from tests.help.tiphys.fleet import add_cluster, add_namespace, declare


@pytest.fixture
def team(kube):
    namespace = add_namespace(kube, f"team-{uuid.uuid4().hex[:6]}")
    for name in ("backup", "archive-binlogs", "failover-drill"):
        spec = {"arguments": {"parameters": [{"name": "cluster"}, {"name": "exclude"}]}, "templates": []}
        kind = {"apiVersion": "argoproj.io/v1alpha1", "kind": "WorkflowTemplate"}
        namespace.create("workflowtemplates", {**kind, "metadata": {"name": name}, "spec": spec})
    return namespace


@pytest.fixture
def forbid(monkeypatch):
    """Return a function that denies access to `tiphys-clusters`. The local API server does not enforce RBAC."""
    get = Kube.get

    def denied(self, resource, name):
        if name == "tiphys-clusters":
            raise error_for_status(403, "forbidden", f"get {resource}/{name}")
        return get(self, resource, name)

    return lambda: monkeypatch.setattr(Kube, "get", denied)


def start_backups(team):
    return start_for_clusters.function(team.namespace, "nightly", "backup", 0)


def started(team):
    return [{p["name"]: p["value"] for p in run["spec"]["arguments"]["parameters"]} for run in team.all("workflows")]


def test_schedule_starts_a_declared_cluster_with_its_parameters(team):
    for name in ("db", "other"):
        add_cluster(team, name)
    declare(team, db="labels:\n  tiphys.dev/backups: on\nannotations:\n  tiphys.dev/backup: exclude=logs.*\n")
    assert start_backups(team).started == 1
    assert started(team) == [{"cluster": "db", "exclude": "logs.*"}]


def test_schedule_reports_missing_and_malformed_entries_after_starting_the_others(team):
    for name in ("broken", "db"):
        add_cluster(team, name)
    declare(team, broken="labels: [", db="labels: {backups: on}", gone="labels: {backups: on}", idle="")
    with pytest.raises(ScheduleProblem, match="entry broken .* not valid YAML.* Cluster gone is declared") as error:
        start_backups(team)
    assert "idle" not in str(error.value)
    assert started(team) == [{"cluster": "db"}]


def test_schedules_fail_if_their_only_cluster_is_missing(team):
    declare(team, gone="labels: {backups: on, binlogs: on}")
    with pytest.raises(ScheduleProblem, match="gone is declared"):
        start_backups(team)
    with pytest.raises(ScheduleProblem, match="gone is declared"):
        reconcile(team, datetime.now(UTC))


def test_schedule_starts_labelled_clusters_if_the_config_map_is_forbidden(team, forbid):
    add_cluster(team, "db", backups="on")
    forbid()
    with pytest.raises(ScheduleProblem, match="tiphys-clusters cannot be read"):
        start_backups(team)
    assert started(team) == [{"cluster": "db"}]


def test_forbidden_config_map_does_not_end_an_archiver(team, forbid):
    watch = _ClusterWatch(team, Cluster(add_cluster(team, "db")), lambda: "")
    forbid()
    watch.addresses()
    assert watch.reason_to_end() == ""


def test_forbidden_config_map_is_reported(team, forbid):
    forbid()
    with pytest.raises(ScheduleProblem, match="tiphys-clusters cannot be read"):
        reconcile(team, datetime.now(UTC))


def test_archiver_of_a_declared_cluster_survives_a_typing_error_and_ends_when_it_opts_out(team, monkeypatch):
    monkeypatch.delenv("S3_BUCKET", raising=False)
    watch = _ClusterWatch(team, Cluster(add_cluster(team, "db")), lambda: "")
    declare(team, db="labels: {binlogs: on}")
    with pytest.raises(ScheduleProblem, match="^S3: "):
        reconcile(team, datetime.now(UTC))
    assert started(team) == [{"cluster": "db"}]
    for text, reason in (("labels: {binlogs: on}", ""), ("labels: {binlogs: on", ""), ("", "db has opted out")):
        team.patch("configmaps", "tiphys-clusters", {"data": {"db": text}})
        watch.addresses()
        assert watch.reason_to_end() == reason


def test_pruning_is_refused_if_the_retention_rules_may_be_misspelled(team):
    add_cluster(team, "db")
    declare(team, db="annotations: {tiphys.dev/prune-backup: keep-monthly=120}")
    context = prune_backups.make_context("prune", [f"--namespace={team.namespace}", "--cluster=db"])
    with pytest.raises(Refused, match="did you mean tiphys.dev/prune-backups"):
        prune_backups.call(**context.params)


def test_declared_application_url_is_used(team):
    add_cluster(team, "db")
    declare(team, db="annotations: {app-url: 'http://127.0.0.1:8080/health'}")
    assert find_app_endpoint(ClusterHandle(team, "db"), None).url == "http://127.0.0.1:8080/health"


def test_hourly_check_reports_a_missing_cluster_in_every_format(team, tmp_path, monkeypatch):
    monkeypatch.setenv("STEP_OUTPUTS", str(tmp_path))
    declare(team, gone="")
    with pytest.raises(FoundCritical, match="gone: declaration: it is declared") as error:
        check_all_clusters.function(team.namespace)
    assert (error.value.outputs.health, error.value.outputs.critical) == ("critical", 1)
    report = json.loads((tmp_path / "report.json").read_text())
    assert (report["health"], report["missing"][0]["cluster"]) == ("critical", "gone")
    for name in ("report.html", "report.xml"):
        assert "no such InnoDBCluster" in (tmp_path / name).read_text()


def test_game_day_of_a_declared_production_cluster_needs_approval_and_fails_closed(team, forbid, monkeypatch):
    monkeypatch.setattr(steady_state, "check_steady_state", lambda *_: SimpleNamespace(lacking=[], summary="steady"))
    add_cluster(team, "db", drills="allowed", environment="test")
    declare(team, db="labels: {environment: production}")
    options = {
        "namespace": team.namespace,
        "cluster": "db",
        "workflow": "day",
        "drills": "switchover",
        "dry_run": False,
    }
    assert game_day_preflight.call(**options).needs_approval
    forbid()
    with pytest.raises(Refused, match="tiphys-clusters cannot be read"):
        game_day_preflight.call(**options)


def test_drill_guards_use_the_declaration_and_fail_closed(team, forbid, monkeypatch):
    resource = add_cluster(team, "db")
    declare(team, db="labels: {drills: allowed, environment: production}")
    pending = SimpleNamespace(reasons=list)
    snapshot = SimpleNamespace(
        cluster=resource, topology=topology(), ready_routers=1, pending=pending, cluster_set=ClusterSet()
    )
    monkeypatch.setattr(guards, "read_settled_cluster", lambda *_: snapshot)
    monkeypatch.setattr(guards, "compare_members", lambda *_: MemberComparison())
    facts, _ = guards.read_facts(ClusterHandle(team, "db", Credentials("root", "")), "drill")
    assert facts.production and guards.refusals(facts, get_fault("crash")) == []
    resource["metadata"]["labels"] = {"tiphys.dev/drills": "allowed"}
    forbid()
    facts, _ = guards.read_facts(ClusterHandle(team, "db", Credentials("root", "")), "drill")
    with pytest.raises(Refused, match="tiphys-clusters cannot be read"):
        guards.require_safe(facts, get_fault("crash"))
