"""Tests of the frame with a small runbook that labels a cluster, against a real API server."""

import json
import signal
from dataclasses import dataclass, replace

import pytest
from click.testing import CliRunner

from steps.cluster.locks import cluster_lock, journal
from steps.cluster.locks.record import ClusterLock
from steps.cluster.model import options as shared
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.labels import TRIGGER_LABEL
from steps.cluster.model.policy import approved_plan, protection
from steps.cluster.model.policy.expiry import set_expiry
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster
from steps.core.declare import MUTEXES, option_field, parameter, step
from steps.core.errors import StepError, Temporary, VerdictAborted
from steps.core.outputs import PLAN, UNCHANGED
from steps.core.own_pod import OwnPod
from steps.core.polling import use_clock
from steps.core.runbook import BACKUP, REPAIR, Declaration
from steps.core.step_result import RUNBOOK
from steps.orchestration.frame import attempts, definition
from steps.orchestration.frame.change import Change
from steps.orchestration.frame.plan import Plan
from tests.help.backups.scratch import workflow
from tests.help.cluster.step_pods import create_pod, pod_on, running_status
from tests.help.local.apiserver import object_of
from tests.help.runbooks.reap import kube as kube  # Imported as a pytest fixture.
from tests.help.waiting import FastClock

RUN = "paint-1"
FAILURES = {}
"""The error that each phase raises, by the name of the phase."""


def color_of(kube):
    return kube.cluster("demo").labels.get("color")


def set_color(kube, color):
    kube.patch_cluster("demo", {"metadata": {"labels": {"color": color}}})


def fail_in(phase):
    if phase in FAILURES:
        raise FAILURES[phase]


def restore_color(kube, cluster, lock):
    fail_in("roll_back")
    set_color(kube, lock.previous_state["color"])
    return "The old color was restored."


@dataclass(frozen=True, kw_only=True)
class PaintOptions(shared.RunOptions):
    dry_run: bool = option_field(shared.dry_run)


@dataclass(frozen=True)
class PaintOutputs:
    summary: str = parameter("Summary.")


class Paint(Change):
    declaration = Declaration(name="paint", cluster_lock=True, rollback=f"{__name__}:restore_color")

    def plan(self):
        color = color_of(self.kube)
        return Plan(
            found="blue",
            actions=[f"replace {color} with blue"],
            nothing_to_do="The cluster is blue." if color == "blue" else "",
            state={"color": color},
        )

    def apply(self, found):
        set_color(self.kube, found)
        fail_in("apply")

    def verify(self, found):
        fail_in("verify")

    def outputs(self, summary, found):
        return PaintOutputs(summary or f"The cluster is {color_of(self.kube)}.")


@step("paint", "change")
def paint(options: PaintOptions) -> PaintOutputs:
    return Paint(options).run()


@pytest.fixture(autouse=True)
def cluster(kube):
    FAILURES.clear()
    kube.create("innodbclusters", new_cluster("demo", ClusterRequest(3, 1)))
    set_color(kube, "red")


@pytest.fixture
def run(tmp_path_factory):
    def invoke(*arguments, **environment):
        folder = tmp_path_factory.mktemp("outputs")
        environment |= {"STEP_OUTPUTS": str(folder), "TIPHYS_WORKFLOW": RUN}
        target = ["--namespace=tiphys", "--cluster=demo", f"--workflow={RUN}"]
        result = CliRunner().invoke(paint, [*target, *arguments], env=environment, catch_exceptions=False)
        result.outputs = {file.name: file.read_text() for file in folder.iterdir()}
        result.events = [json.loads(line)["event"] for line in result.stderr.splitlines() if line.startswith("{")]
        return result

    return invoke


def holders(kube):
    lock = cluster_lock.read(kube.cluster("demo"))
    assert [entry.lock for entry in journal.entries(kube)] == ([lock] if lock else [])
    return [lock.workflow] if lock else []


def test_change_is_applied_and_a_repetition_has_nothing_to_do(kube, run):
    assert run().exit_code == 0
    assert (color_of(kube), holders(kube)) == ("blue", [])
    version = kube.cluster("demo").resource_version
    assert run().outputs == {"summary": "The cluster is blue.", "next": "[]"}
    assert kube.cluster("demo").resource_version == version


@pytest.fixture
def built_in(kube, monkeypatch):
    """Return a function that gives the runbook the declaration of a built-in one."""
    workflow(kube, RUN)

    def declare(name, **fields):
        monkeypatch.setattr(Paint, "declaration", Declaration(name=name, **fields))
        monkeypatch.setenv(RUNBOOK, name)

    return declare


def test_completed_change_is_not_repeated_by_a_second_pod(kube, run, built_in, monkeypatch):
    def plan_to_swap(change):
        first = change.interrupted.previous_state["color"] if change.interrupted else color_of(kube)
        return Plan(found="blue" if first == "red" else "red", state={"color": first})

    built_in("switch-primary", cluster_lock=True)
    monkeypatch.setattr(Paint, "plan", plan_to_swap)
    assert (run().exit_code, run().exit_code) == (0, 0)
    assert (color_of(kube), holders(kube)) == ("blue", [])
    kube.delete("workflows", RUN)
    workflow(kube, RUN)
    assert run().exit_code == 0
    assert color_of(kube) == "red", "a new run with the same name makes its own change"


def test_second_pod_names_the_completed_change_and_cannot_roll_it_back(kube, run, built_in):
    built_in("set-config", cluster_lock=True, rollback=Paint.declaration.rollback)
    run()
    FAILURES["verify"] = StepError("The paint ran out.")
    assert run().outputs["summary"].startswith("An earlier attempt of this run completed the change at")
    assert color_of(kube) == "blue"


def test_second_pod_of_a_change_without_a_lock_names_the_first(run, built_in, monkeypatch):
    built_in("end-sessions")
    monkeypatch.setattr(Paint, "records_start", True)
    run()
    assert run().outputs["summary"].startswith("An earlier attempt of this run began the change at")


def test_refused_retry_does_not_say_that_nothing_was_changed(run, monkeypatch):
    FAILURES["apply"] = Temporary("The API server is down.")
    run()
    monkeypatch.setattr(Paint, "plan", lambda _: Plan(refusals=["the paint is wet"]))
    error = run().stderr
    assert "began the change at" in error and "the paint is wet" in error and "nothing was changed" not in error


@pytest.mark.parametrize(("is_evicted", "ending"), [(True, Temporary), (False, VerdictAborted)])
def test_stopped_step_keeps_its_lock_and_is_retried_if_evicted(kube, run, built_in, monkeypatch, is_evicted, ending):
    built_in("rolling-restart", cluster_lock=True)
    uid = create_pod(kube, pod_on("node-0", "step", running_status()))["metadata"]["uid"]
    if is_evicted:
        kube.delete("pods", "step", grace_seconds=600)
    with monkeypatch.context() as stop:
        stop.setattr(Paint, "polls_stop_reason", True)
        stop.setattr(definition, "stop_on_sigterm", lambda: lambda: "SIGTERM" if color_of(kube) == "blue" else "")
        stop.setattr(attempts, "own_pod", lambda: OwnPod(namespace=kube.namespace, name="step", uid=uid))
        stop.setitem(FAILURES, "apply", VerdictAborted("Stopped."))
        assert run().exit_code == ending.exit_code
    assert holders(kube) == [RUN]
    assert "was interrupted" in run().outputs["summary"]
    assert holders(kube) == []


def test_sigterm_is_not_caught_for_a_change_that_does_not_poll_for_it(run, monkeypatch):
    handlers, before = [], signal.getsignal(signal.SIGTERM)
    monkeypatch.setattr(Paint, "verify", lambda *_: handlers.append(signal.getsignal(signal.SIGTERM)))
    assert run().exit_code == 0
    assert handlers == [before]


def test_dry_run_shows_the_plan_and_writes_nothing(kube, run):
    version = kube.cluster("demo").resource_version
    assert "1. replace red with blue" in run("--dry-run=true").outputs["summary"]
    assert kube.cluster("demo").resource_version == version


@pytest.mark.parametrize("phase", ["apply", "verify"])
def test_failure_is_rolled_back(kube, run, phase):
    FAILURES[phase] = StepError("The paint ran out.")
    result = run()
    assert "The paint ran out. The old color was restored." in result.stderr
    assert "check-cluster" in result.outputs.pop("next")
    assert "replace red with blue" in result.outputs.pop(PLAN)
    assert result.outputs == {"summary": "The cluster is red."}
    assert holders(kube) == []


def test_retry_leaves_the_mutex_to_a_repair_if_a_lost_node_has_cost_the_quorum(kube, run):
    FAILURES["apply"] = Temporary("The node is lost.")
    assert run().exit_code == 75
    FAILURES.clear()
    kube.create("secrets", object_of("Secret", kube.cluster("demo").root_secret, stringData={"rootPassword": "x"}))
    server = pod_on("n3", "demo-2", running_status(silent_for=90))
    server["metadata"]["labels"] = {"mysql.oracle.com/cluster": "demo", "component": "mysqld"}
    create_pod(kube, server)
    result = run()
    assert result.exit_code == 1 and "the node of demo-2 is lost" in result.stderr
    assert holders(kube) == [RUN]
    assert list(result.outputs) == ["next"], "the exit handler must not be skipped"


def test_retry_resumes_with_the_state_of_the_first_plan(kube, run):
    FAILURES["apply"] = Temporary("The API server is down.")
    assert run().exit_code == 75
    assert (color_of(kube), holders(kube)) == ("blue", [RUN])
    FAILURES["apply"] = StepError("The paint ran out.")
    assert "run-resumed" in run().events
    assert (color_of(kube), holders(kube)) == ("red", [])


def test_retry_continues_an_incomplete_rollback_instead_of_the_change(kube, run):
    FAILURES.update(verify=StepError("The paint ran out."), roll_back=StepError("No answer."))
    assert "The rollback is incomplete" in run().stderr
    assert holders(kube) == [RUN]
    FAILURES.clear()
    result = run()
    assert result.exit_code != 0 and "The paint ran out." in result.stderr
    assert (color_of(kube), holders(kube)) == ("red", [])


@pytest.mark.parametrize("arguments", [(), ("--dry-run=maybe",)])
def test_refusal_tells_the_exit_handler_that_nothing_has_changed(kube, run, arguments):
    cluster_lock.acquire(ClusterHandle(kube, "demo"), ClusterLock("other", "set-config", cluster_lock.now()))
    result = run(*arguments)
    assert result.exit_code == (2 if arguments else 10)
    assert result.outputs[UNCHANGED] == "true"
    assert (color_of(kube), holders(kube)) == ("red", ["other"])


@pytest.mark.parametrize(("color_meanwhile", "exit_code", "color"), [("red", 0, "blue"), ("green", 10, "green")])
def test_approval_covers_only_the_plan_that_was_shown(kube, run, color_meanwhile, exit_code, color):
    kube.patch_cluster("demo", {"metadata": {"labels": {"tiphys.dev/protected": "on"}}})
    asked = run(**{protection.CAN_ASK: "true"}).outputs
    assert asked[protection.ASKS] == "true" and "replace red with blue" in asked["summary"]
    assert (color_of(kube), holders(kube)) == ("red", [])

    set_color(kube, color_meanwhile)
    approval = {protection.APPROVED_AT: cluster_lock.now(), approved_plan.VARIABLE: asked[approved_plan.REQUESTED]}
    assert run(**{protection.CAN_ASK: "true"}, **approval).exit_code == exit_code
    assert (color_of(kube), holders(kube)) == (color, [])


@pytest.mark.quick_cases("webhook-False-True")
@pytest.mark.parametrize(
    ("trigger", "is_temporary", "asks"),
    [("webhook", False, True), ("webhook", True, False), ("submit", False, False), (None, False, True)],
)
def test_event_needs_an_approval_to_delete_permanent_volumes(kube, run, monkeypatch, trigger, is_temporary, asks):
    plan = Paint.plan
    monkeypatch.setattr(Paint, "plan", lambda self: replace(plan(self), deletes_volumes=True))
    if trigger:
        workflow(kube, RUN)
        kube.patch("workflows", RUN, {"metadata": {"labels": {TRIGGER_LABEL: trigger}}})
    if is_temporary:
        set_expiry(kube, kube.cluster("demo"), "1h")
    outputs = run(**{protection.CAN_ASK: "true"}).outputs
    assert (protection.ASKS in outputs, color_of(kube)) == (asks, "red" if asks else "blue")


def test_change_that_always_asks_is_refused_without_an_approval(kube, run, monkeypatch):
    monkeypatch.setattr(Change, "always_asks", True)
    assert run(**{protection.CAN_ASK: "false"}).exit_code == 10 and color_of(kube) == "red"
    assert run(**{protection.CAN_ASK: "false", protection.APPROVED_AT: cluster_lock.now()}).exit_code == 0


def test_new_run_that_a_refusal_after_an_approval_advises_succeeds(kube, run):
    def approval():
        asked = run(**{protection.CAN_ASK: "true"}).outputs
        return {protection.APPROVED_AT: cluster_lock.now(), approved_plan.VARIABLE: asked[approved_plan.REQUESTED]}

    kube.patch_cluster("demo", {"metadata": {"labels": {"tiphys.dev/protected": "on"}}})
    outdated = approval()
    set_color(kube, "green")
    refused = run(**{protection.CAN_ASK: "true"}, **outdated)
    assert "Submit the runbook again, and approve its new plan" in refused.stderr
    assert run(**{protection.CAN_ASK: "true"}, **approval()).exit_code == 0
    assert (color_of(kube), holders(kube)) == ("blue", [])


class RollbackClock(FastClock):
    """A clock during whose third sleep the other run releases its lock."""

    def __init__(self, kube):
        super().__init__()
        self.kube = kube
        self.sleeps = 0

    def sleep(self, seconds):
        super().sleep(seconds)
        self.sleeps += 1
        if self.sleeps == 3:
            cluster_lock.release(ClusterHandle(self.kube, "demo"), "other")


@pytest.mark.parametrize(
    ("mutex", "phase", "state", "arguments", "waits"),
    [
        pytest.param(BACKUP.run, "Running", {}, (), True, id="rolling back"),
        pytest.param(REPAIR.run, "Running", {}, (), False, id="a repair outranks it"),
        pytest.param(BACKUP.run, "Failed", {}, (), False, id="ended"),
        pytest.param(BACKUP.run, None, {}, (), False, id="deleted"),
        pytest.param(BACKUP.run, "Running", {"waiting_for": ["demo-1"]}, (), False, id="needs a member"),
        pytest.param(BACKUP.run, "Running", {}, ("--dry-run=true",), False, id="dry run"),
    ],
)
def test_queued_run_waits_for_the_rollback_of_the_run_before_it(kube, run, mutex, phase, state, arguments, waits):
    if phase:
        workflow(kube, "other", phase)
    cluster_lock.acquire(ClusterHandle(kube, "demo"), ClusterLock("other", "set-config", cluster_lock.now(), state))
    with use_clock(RollbackClock(kube)):
        result = run(*arguments, **{MUTEXES: mutex})
    assert ("rollback-awaited" in result.events) is waits
    assert (result.exit_code, color_of(kube)) == ((0, "blue") if waits else (10, "red"))


def test_wait_for_a_rollback_is_limited(kube, run):
    workflow(kube, "other")
    cluster_lock.acquire(ClusterHandle(kube, "demo"), ClusterLock("other", "rolling-restart", cluster_lock.now()))
    with use_clock(FastClock()):
        result = run(**{MUTEXES: BACKUP.run})
    assert result.exit_code == 10 and "locked by workflow 'other'" in result.stderr
