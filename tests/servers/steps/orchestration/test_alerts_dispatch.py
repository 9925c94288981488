"""Tests of the steps that start runs for alerts, failed servers and new primaries, with a real API server."""

import json
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta

import pytest

from sensors import tiphys_triggerable
from steps.clients.kube.workflows import INSTANCE_LABEL, arguments_of
from steps.cluster.locks.hold import hold_lock
from steps.cluster.model import client
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster
from steps.cluster.state.topology import Member, Topology
from steps.core.errors import BadParameters, Temporary
from steps.orchestration.incidents import start as incidents
from steps.orchestration.incidents.new_primary import notice_new_primary
from steps.orchestration.incidents.start import INCIDENTS, Incident
from steps.runbooks.dispatch_alerts.step import dispatch_alerts
from steps.runbooks.dispatch_failure.step import dispatch_failure
from tests.help.drills.journal import make_book
from tests.help.orchestration.alerts import alert, payload, run_for_payload, stamp
from tiphys.clients.objects import ObjectClient
from tiphys.clients.user import Address
from tiphys.doctor import check_alerts

ARGO = "argoproj.io/v1alpha1"
ON = {"tiphys.dev/incidents": "on"}


def config_map(kube, name, data):
    kube.create("configmaps", {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": data})


@pytest.fixture(autouse=True)
def namespace(kube, monkeypatch):
    """Reset the namespace so that it has two clusters: `db`, which has opted in, and `db-1`, which has not."""
    monkeypatch.setattr(client, "connect", lambda _: kube)
    for resource in ("workflows", "workflowtemplates", "configmaps", "innodbclusters"):
        for item in kube.all(resource):
            kube.delete(resource, item["metadata"]["name"])
    for name in ("db", "db-1"):
        kube.create("innodbclusters", new_cluster(name, ClusterRequest(3, 2, version="9.7.1")))
    kube.label("innodbclusters", "db", ON)
    for name in ("incident-report", "check-cluster"):
        meta = {"name": name, "labels": {INSTANCE_LABEL: "blue"}}
        kube.create("workflowtemplates", {"apiVersion": ARGO, "kind": "WorkflowTemplate", "metadata": meta, "spec": {}})
    config_map(kube, INCIDENTS, {})
    kube.create("configmaps", tiphys_triggerable.build())
    make_book(kube)


def send(*alerts):
    text = arguments_of(run_for_payload(payload(*alerts)))["alerts"]
    return dispatch_alerts.function(namespace="tiphys", workflow="dispatch", alerts=text)


def fail(pod="db-0", change="stopped", at=None, grace_seconds=0, ready_since="2026-01-01T00:00:00Z"):
    return dispatch_failure.call(
        namespace="tiphys", pod=pod, change=change, at=at, grace_seconds=grace_seconds, ready_since=ready_since
    )


def check(kube, primary, cluster="db"):
    member = Member("id", "host", 3306, "ONLINE", "PRIMARY", "9.7.1", primary)
    return notice_new_primary(kube, Topology(cluster, 3, primary=member))


def started(kube):
    """Return the template, cluster and trigger of each run that the steps started."""
    labels = [run["metadata"]["labels"] for run in kube.all("workflows", "tiphys.dev/cluster")]
    return [tuple(each[f"tiphys.dev/{key}"] for key in ("template", "cluster", "trigger")) for each in labels]


def age_incident(kube, minutes):
    past = datetime.now(UTC) - timedelta(minutes=minutes)
    record = Incident(incidents.read_incident(kube, "db").run, past, past)
    kube.patch("configmaps", INCIDENTS, {"data": {"db": record.stored()}})


def own_run(kube, step, finished=None, phase="Running", **arguments):
    node = {"type": "Pod", "templateName": step, "startedAt": stamp(-300), "finishedAt": finished}
    parameters = [{"name": key, "value": value} for key, value in {"cluster": "db", **arguments}.items()]
    spec = {"workflowTemplateRef": {"name": "any"}, "arguments": {"parameters": parameters}}
    kube.create("workflows", {"apiVersion": ARGO, "kind": "Workflow", "metadata": {"name": "own"}, "spec": spec})
    kube.patch("workflows", "own", {"status": {"phase": phase, "nodes": {"own": node}}})


def test_group_of_alerts_gives_one_report_per_cluster_of_this_namespace(kube):
    ours = [alert(pod="db-1"), alert("Other", statefulset="db"), alert(pod="db-1-router-579997865b-2tddp")]
    others = [alert(pod="web-0"), alert(pod="db-0", namespace="other"), alert(pod="db-0", start=stamp(86400))]
    result = send(*ours, *others)
    assert sorted(started(kube)) == [("incident-report", name, "alertmanager") for name in ("db", "db-1")]
    assert result.ignored == 3
    runs = [kube.get("workflows", name) for name in result.runs.split()]
    assert {run["metadata"]["labels"][INSTANCE_LABEL] for run in runs} == {"blue"}
    assert "Alert MysqlDown is firing for db-1-router-579997865b-2tddp." in [arguments_of(r)["reason"] for r in runs]


def test_repeat_starts_nothing_after_the_run_is_deleted_but_a_later_incident_does(kube):
    old = alert(pod="db-0", start=stamp(-7200))
    first = send(old).runs
    kube.delete("workflows", first)
    age_incident(kube, 100)
    assert send(old).runs == "" and started(kube) == []
    assert send(old, alert(pod="db-0")).runs not in ("", first)


def test_concurrent_alerts_and_failures_give_one_report(kube):
    events = [lambda n=n: send(alert(f"Storm{n}", pod="db-0")).runs for n in range(6)] + [lambda: fail().run] * 6
    with ThreadPoolExecutor(len(events)) as pool:
        results = list(pool.map(lambda event: event(), events))
    assert len(started(kube)) == len(list(filter(None, results))) == 1


def test_waiting_runs_are_dispatched_and_deleted_by_the_running_one(kube):
    for number in range(20):
        kube.create("workflows", run_for_payload(payload(alert(f"Storm{number}", pod="db-1-0"))))
    send(alert(pod="db-0"))
    assert sorted(cluster for _, cluster, _ in started(kube)) == ["db", "db-1"] and len(kube.all("workflows")) == 2


def test_step_that_fails_before_it_records_its_run_starts_no_second_one(kube, monkeypatch):
    def unreachable(*_):
        raise Temporary("no answer")

    with monkeypatch.context() as patch, pytest.raises(Temporary):
        patch.setattr(incidents, "_save", unreachable)
        send(alert(pod="db-0"))
    assert send(alert(pod="db-0")).runs == ""
    assert [run["metadata"]["name"] for run in kube.all("workflows")] == [incidents.read_incident(kube, "db").run]


def test_records_of_deleted_clusters_and_beyond_the_limit_are_removed(kube, monkeypatch):
    monkeypatch.setattr(incidents, "MAX_RECORDS", 3)
    days = {f"db-1_backup_{day}": datetime(2026, 1, day, tzinfo=UTC) for day in range(1, 6)}
    data = {key: Incident("run", time, time).stored() for key, time in days.items()}
    kube.patch("configmaps", INCIDENTS, {"data": {**data, "gone": data["db-1_backup_5"], "db": "{damaged"}})
    send(alert(pod="db-0"))
    assert set(kube.get("configmaps", INCIDENTS)["data"]) == {"db", "db-1_backup_4", "db-1_backup_5"}


def test_report_is_started_once_even_without_the_config_map(kube):
    kube.delete("configmaps", INCIDENTS)
    for _ in range(2):
        with pytest.raises(BadParameters, match="no ConfigMap tiphys-incidents"):
            send(alert(pod="db-0"))
    assert len(started(kube)) == 1


def test_mapped_alert_starts_its_runbook_once_and_labels_choose_nothing(kube):
    config_map(kube, "tiphys-alerts", {"runbooks": "Lag: {runbook: check-cluster, parameters: {fail-on: Never}}"})
    lag = alert("Lag", pod="db-0", runbook="restore", cluster="db-1", **{"fail-on": "warning"})
    run = kube.get("workflows", send(lag).runs)
    assert arguments_of(run) == {"cluster": "db", "fail-on": "never"}
    assert send(lag).runs == "" and started(kube) == [("check-cluster", "db", "alertmanager")]


@pytest.mark.parametrize(
    ("mapping", "error"),
    [
        ("Lag: {runbook: scale-cluster, parameters: {allow-outage: true}}", "withheld from webhooks"),
        ("Lag: [", "not valid YAML"),
        ("Lag: {runbook: backup, runbook: check-cluster}", "repeats the key 'runbook'"),
        ("Lag: backup", "backup for db: Not found"),
    ],
)
def test_bad_mapping_fails_the_step_after_it_has_started_the_report(kube, mapping, error):
    config_map(kube, "tiphys-alerts", {"runbooks": mapping})
    with pytest.raises(BadParameters, match=f"{error}.* Started: incident-report-db-"):
        send(alert("Lag", pod="db-0"))
    assert started(kube) == [("incident-report", "db", "alertmanager")]


def test_failure_and_the_alert_that_follows_give_one_report_and_the_next_failure_another(kube):
    assert fail().run
    age_incident(kube, 15)
    assert send(alert(pod="db-0")).runs == ""
    assert fail(ready_since=None).skipped == "the incident already has a report"
    age_incident(kube, 15)
    assert fail(change="deleted", at=stamp(120), grace_seconds=120).run
    assert started(kube) == [("incident-report", "db", "watch")] * 2


def test_failure_is_reported_only_if_the_cluster_opts_in_by_label_or_declaration(kube):
    assert "does not have the label" in fail("db-1-0").skipped
    config_map(kube, "tiphys-clusters", {"db-1": "labels: {incidents: yes}"})
    assert fail("db-1-0").run


def test_removal_of_a_server_or_cluster_is_not_a_failure(kube):
    assert fail("db-3", "deleted").skipped == "the cluster was scaled down"
    assert "no existing cluster" in fail("gone-0", "deleted").skipped
    assert "same name" in fail(change="deleted", at=stamp(-60)).skipped
    kube.label("innodbclusters", "db-1", {**ON, "tiphys.dev/scratch": "verify"})
    assert "scratch" in fail("db-1-0").skipped
    kube.patch("innodbclusters", "db", {"metadata": {"finalizers": ["example.com/hold"]}})
    kube.delete("innodbclusters", "db")
    skipped = fail(change="deleted").skipped
    kube.patch("innodbclusters", "db", {"metadata": {"finalizers": None}})
    assert skipped == "the cluster is being deleted"


@pytest.mark.parametrize(
    ("runbook", "since", "phase", "is_reported"),
    [
        ("crash", -30, "Running", False),
        ("crash", 30, "Running", True),
        ("crash", -30, "Failed", True),
        ("switch-primary", -30, "Running", True),
        ("undo-transaction", -30, "Running", True),
        ("router-kill", -30, "Running", True),
    ],
)
def test_lock_hides_a_failure_only_if_a_live_run_took_it_earlier(kube, runbook, since, phase, is_reported):
    own_run(kube, "custom-step", phase=phase)
    lock = json.dumps({"workflow": "own", "fault": runbook, "since": stamp(since)})
    kube.annotate("innodbclusters", "db", {"tiphys.dev/drill": lock})
    assert bool(fail().run) is is_reported


@pytest.mark.variation
@pytest.mark.parametrize(
    ("step", "finished", "arguments", "change", "is_reported"),
    [
        ("clone-backup", None, {}, "stopped", False),
        ("restore-backup", None, {}, "stopped", True),
        ("drill-measure", 30, {}, "stopped", False),
        ("drain-measure", None, {"cluster": "db-1"}, "evicted", False),
        ("drain-measure", None, {"cluster": "db-1"}, "stopped", True),
        ("deploy-cluster", -0.1, {}, "stopped", True),
        ("drill-preflight", None, {}, "stopped", True),
        ("backup", None, {}, "stopped", True),
        ("rolling-restart", None, {"dry-run": "true"}, "deleted", True),
    ],
)
def test_run_without_a_lock_hides_only_the_failures_it_can_cause(kube, step, finished, arguments, change, is_reported):
    own_run(kube, step, finished and stamp(finished), **arguments)
    assert bool(fail(change=change).run) is is_reported


def test_check_reports_each_new_primary_of_a_cluster_that_has_opted_in(kube):
    assert [bool(check(kube, f"db-{n}")) for n in (0, 0, 1, 1, 2)] == [False, False, True, False, True]
    assert [check(kube, f"db-1-{n}", "db-1") for n in (0, 1)] == ["", ""]
    assert started(kube) == [("incident-report", "db", "check")] * 2
    reasons = sorted(arguments_of(run)["reason"] for run in kube.all("workflows"))
    assert reasons[0].startswith("The primary changed from db-0 to db-1 after the check at ")


def test_check_ignores_a_change_that_was_planned_or_already_reported(kube):
    check(kube, "db-0")
    with hold_lock(ClusterHandle(kube, "db"), "deleted-run", "switch-primary"):
        pass
    assert check(kube, "db-1") == ""
    assert fail("db-1").run and check(kube, "db-2") == ""
    own_run(kube, "set-topology")
    assert check(kube, "db-0") == "" and len(started(kube)) == 1


def test_check_that_cannot_start_the_report_tries_again_next_time(kube):
    check(kube, "db-0")
    template = kube.get("workflowtemplates", "incident-report")
    kube.delete("workflowtemplates", "incident-report")
    assert check(kube, "db-1") == ""
    kube.create("workflowtemplates", {**template, "metadata": {"name": "incident-report"}})
    assert check(kube, "db-1")


def test_doctor_reports_a_bad_mapping_before_an_alert_fires(kube, api):
    tool = ObjectClient(Address(api.settings.kubeconfig, None, "tiphys"))
    objects = [tiphys_triggerable.build()]
    assert list(check_alerts.check(tool, objects)) == []
    config_map(kube, "tiphys-alerts", {"runbooks": "Lag: check-clutser"})
    (finding,) = check_alerts.check(tool, objects)
    assert "an alert cannot start 'check-clutser'" in repr(finding)
