"""Tests of lost, hung and queued runs, with the steps and the command line against an API server."""

import json
import shlex

import pytest

from steps.clients.kube.pods import is_terminating, name_of
from steps.clients.kube.workflows import CRON_LABEL
from steps.cluster.health.finding import OK, WARNING
from steps.core.polling import use_clock
from steps.core.registry import steps_of
from steps.orchestration.stuck.findings import check_runs
from steps.orchestration.stuck.lost import remove_lost_steps
from steps.runbooks.reap.step import reap
from steps.runbooks.schedule_binlogs.step import schedule_binlogs
from tests.help.cluster.step_pods import ago, create_pod, pod_on, running_status
from tests.help.drills.journal import make_book
from tests.help.server_fixtures import own_kube as own_kube  # Imported as a pytest fixture.
from tests.help.tiphys.runs_cli import call
from tests.help.waiting import FastClock
from tiphys.clients.objects import ObjectClient
from tiphys.clients.user import address
from tiphys.doctor import check_runs as doctor
from tiphys.local.apiserver.containers import log_file

pytestmark = pytest.mark.usefixtures("fast_clock")

MUTEX = "tiphys/Mutex/change-shop"
HOLDING = {"synchronization": {"mutex": {"holding": [{"mutex": MUTEX, "holder": "tiphys/restart"}]}}}
QUEUED = {"nodes": {"a": {"id": "a", "type": "Steps", "phase": "Pending", "synchronizationStatus": {"waiting": MUTEX}}}}
STARTED = {
    "nodes": {"a": {"phase": "Succeeded"}},
    "synchronization": {"mutex": {"waiting": [{"mutex": MUTEX, "holder": "tiphys/restart"}]}},
}
"""The patch for a queued run whose step has run. Argo 4.1.2 leaves the lock under `waiting`."""
EXPLANATION = "waits for the lock change-shop, held by restart (its node n3 is lost)"


@pytest.fixture
def tiphys(own_api, kube):
    make_book(kube)
    return lambda *words: call(own_api.settings, *words, kubeconfig=str(own_api.settings.kubeconfig))


def add_run(kube, name, template="rolling-restart", cluster="shop", labels=None, **status):
    arguments = {"parameters": [{"name": "cluster", "value": cluster}]}
    run = {
        "apiVersion": "argoproj.io/v1alpha1",
        "kind": "Workflow",
        "metadata": {"name": name, "labels": labels or {}},
        "spec": {"workflowTemplateRef": {"name": template}, "arguments": arguments},
    }
    kube.create("workflows", run)
    return kube.patch("workflows", name, {"status": {"phase": "Running", **status}})


def add_step(kube, name, silent_for=None, **run):
    node = "n1" if silent_for is None else "n3"
    return create_pod(kube, pod_on(node, name, running_status(silent_for), add_run(kube, name, **run)))


def pods(kube):
    return [name_of(pod) for pod in kube.all("pods")]


def while_sleeping(action):
    """Call `action` with the seconds slept so far, in place of Kubernetes' or Argo's controllers."""

    class Clock(FastClock):
        def sleep(self, seconds):
            super().sleep(seconds)
            assert self.skipped < 300, "the wait does not end"
            action(self.skipped)

    return use_clock(Clock())


def test_advice_removes_the_lost_step_but_not_the_server_beside_it(kube, tiphys):
    add_step(kube, "restart", silent_for=0, **HOLDING)
    add_step(kube, "other", cluster="other")
    create_pod(kube, pod_on("n3", "shop-2", running_status(0)))
    assert check_runs(kube, "other") == []
    [finding] = check_runs(kube, "shop")
    [advised] = steps_of(finding.advice[0].runbook)
    advised.function(namespace="tiphys")
    assert pods(kube) == ["other", "shop-2"]
    assert not any(map(is_terminating, kube.all("pods")))


@pytest.mark.parametrize(("silent_for", "returns_after"), [(0, 30), (86400, 3)], ids=["briefly", "wrong clock"])
def test_step_survives_if_its_node_returns(kube, silent_for, returns_after):
    add_step(kube, "restore", silent_for=silent_for)

    def report(seconds):
        if seconds >= returns_after:
            kube.patch("pods", "restore", {"status": running_status()}, subresource="status")

    with while_sleeping(report):
        remove_lost_steps(kube)
    assert pods(kube) == ["restore"]


def test_result_is_completed_before_the_pod_is_deleted(kube, monkeypatch):
    """The local engine ignores WorkflowTaskResults. `make e2e` shows that Argo then follows its retry rules."""
    add_step(kube, "drill", silent_for=90)
    kube.annotate("pods", "drill", {"workflows.argoproj.io/node-id": "drill-123"})
    labelled = []
    monkeypatch.setattr(kube, "label", lambda *arguments: labelled.append((*arguments, pods(kube))))
    remove_lost_steps(kube)
    completed = {"workflows.argoproj.io/report-outputs-completed": "true"}
    assert labelled == [("workflowtaskresults", "drill-123", completed, ["drill"])]


def test_scheduler_replaces_its_lost_predecessor_and_waits_for_its_end(kube, monkeypatch):
    labels = {CRON_LABEL: "schedule-binlogs"}
    add_step(kube, "schedule-1", silent_for=90, labels=labels)
    add_run(kube, "schedule-2", labels=labels)
    monkeypatch.setenv("TIPHYS_WORKFLOW", "schedule-2")
    with while_sleeping(lambda _: pods(kube) or kube.patch("workflows", "schedule-1", {"status": {"phase": "Error"}})):
        schedule_binlogs.function(namespace="tiphys")
    assert kube.get("workflows", "schedule-1")["status"]["phase"] == "Error"


def test_reap_replaces_its_lost_predecessor_and_leaves_the_cleanup_to_it(kube, own_api, tiphys, monkeypatch):
    add_step(kube, "reap-1", silent_for=90, labels={CRON_LABEL: "reap"})
    add_run(kube, "reap-2", labels={CRON_LABEL: "reap"})
    write_log(own_api, add_step(kube, "backup", template="backup"), minutes=40)
    monkeypatch.setenv("TIPHYS_WORKFLOW", "reap-2")
    assert reap.function(namespace="tiphys").reaped == 0
    assert pods(kube) == ["backup"]
    monkeypatch.setenv("TIPHYS_WORKFLOW", "reap-1")
    assert reap.function(namespace="tiphys").reaped == 1


def test_every_view_names_the_holder_and_its_lost_node(kube, tiphys):
    add_step(kube, "restart", silent_for=0, **HOLDING)
    add_run(kube, "repair", **QUEUED)
    expected = [(OK, f"the run repair {EXPLANATION}"), (WARNING, "the run restart has a step on the lost node n3")]
    assert [(each.severity, each.seen) for each in check_runs(kube, "shop")] == expected
    assert [(each.level, each.text) for each in doctor.check(ObjectClient(address(None, "tiphys")))] == expected
    assert EXPLANATION in tiphys("runs").stdout
    assert EXPLANATION in " ".join(tiphys("wait", "repair", "--timeout", "1").stderr.split())
    kube.patch("workflows", "repair", {"status": STARTED})
    assert EXPLANATION not in tiphys("runs").stdout


@pytest.mark.parametrize("command", ["stop", "terminate"])
def test_ending_a_run_removes_only_its_own_lost_step(kube, tiphys, command):
    add_step(kube, "restart", silent_for=90)
    add_step(kube, "other", silent_for=90)
    assert "Deleted the pod restart" in tiphys(command, "restart").stderr
    assert pods(kube) == ["other"]


def write_log(api, pod, minutes):
    file = log_file(api.settings.home, pod, "main", previous=False)
    file.parent.mkdir(parents=True)
    file.write_text(json.dumps({"time": ago(60 * minutes), "event": "step-active"}) + "\nnot an event\n")


def test_hung_backup_is_retried_and_another_hung_run_gets_the_command_that_ends_it(kube, own_api, tiphys):
    write_log(own_api, add_step(kube, "hung-backup", template="backup"), minutes=40)
    write_log(own_api, add_step(kube, "slow-backup", template="backup"), minutes=11)
    write_log(own_api, add_step(kube, "hung-restore", template="restore"), minutes=40)
    earlier_release = pod_on("n1", "old-backup", running_status(), add_run(kube, "old-backup", template="backup"))
    del earlier_release["spec"]["containers"][0]["env"]
    write_log(own_api, create_pod(kube, earlier_release), minutes=40)

    reap.function(namespace="tiphys")
    assert [name_of(pod) for pod in kube.all("pods") if is_terminating(pod)] == ["hung-backup"]
    [finding] = check_runs(kube, "shop")
    assert tiphys(*shlex.split(finding.advice[0].manual.splitlines()[-1])[1:]).returncode == 0
    assert kube.get("workflows", "hung-restore")["spec"]["shutdown"] == "Stop"


@pytest.mark.parametrize("text", ["", "unable to retrieve container logs for containerd://1f0c"])
def test_backup_whose_log_has_no_event_is_left_alone(kube, own_api, text):
    pod = add_step(kube, "backup", template="backup")
    write_log(own_api, pod, minutes=40)
    log_file(own_api.settings.home, pod, "main", previous=False).write_text(text)
    reap.function(namespace="tiphys")
    assert not any(map(is_terminating, kube.all("pods"))) and check_runs(kube, "shop") == []
