"""Tests of a game day against real API and S3 servers. A thread simulates Argo's workflow controller."""

import json
import threading
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

from steps.clients.kube.errors import NotFound
from steps.clients.kube.workflows import INSTANCE_LABEL, is_over
from steps.clients.s3.bucket import Bucket
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.core.errors import Refused, Temporary
from steps.orchestration import child_runs
from steps.runbooks.game_day import drill_runs, history, plan, state, step
from steps.runbooks.game_day.report import make
from steps.runbooks.game_day.result import GameDayOptions
from steps.runbooks.game_day.steady_state import ClusterStatus
from steps.runbooks.game_day.step import GameDay, Rules, finalize
from tests.help.runbooks.game_day_story import report

Object = dict[str, Any]


@pytest.fixture(autouse=True)
def running_game_day(kube: Kube, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("TIPHYS_ARTIFACT_FOLDER", raising=False)
    monkeypatch.setattr(step, "PAUSE_SECONDS", 0.05)
    monkeypatch.setattr(drill_runs, "PAUSE_SECONDS", 0.05)
    for item in kube.all("workflows"):
        with suppress(NotFound):  # The workflow may already have been deleted along with its owner.
            kube.delete("workflows", item["metadata"]["name"])
    if kube.find("configmaps", "tiphys-settings"):
        kube.delete("configmaps", "tiphys-settings")
    kube.create("configmaps", {"metadata": {"name": "tiphys-settings"}, "data": {"drills": "on"}})
    kube.create("workflows", workflow("gd"))
    kube.patch("workflows", "gd", {"status": {"phase": "Running"}})


def workflow(name: str) -> Object:
    return {"apiVersion": "argoproj.io/v1alpha1", "kind": "Workflow", "metadata": {"name": name}, "spec": {}}


class Argo(threading.Thread):
    """A fake workflow controller that finishes each drill and uploads its report.

    A drill finishes on the second poll, or as soon as it is stopped.
    """

    def __init__(self, kube: Kube, bucket: Bucket, verdicts: dict[str, str], hold: set[str] | None = None) -> None:
        super().__init__(daemon=True)
        self.kube, self.bucket, self.verdicts = kube, bucket, verdicts
        self.hold = hold or set()
        self.seen: list[str] = []
        self.together = 0
        self.over = threading.Event()

    def run(self) -> None:
        while not self.over.wait(0.05):
            live = [item for item in drill_runs.drill_workflows(self.kube, "gd") if not is_over(item)]
            self.together = max(self.together, len(live))
            for item in live:
                name = item["metadata"]["name"]
                if name not in self.seen:
                    self.seen.append(name)
                    self.kube.patch("workflows", name, {"status": {"phase": "Running", "nodes": self.nodes(name)}})
                elif child_runs.stopping(item):
                    self.end(item, "ABORTED")
                elif name not in self.hold and not waits(item):
                    self.end(item, self.verdicts.get(name, "PASS"))

    def nodes(self, name: str) -> Object:
        return {"n": {"id": "n", "type": "Pod", "templateName": "drill-measure", "phase": "Running"}}

    def end(self, item: Object, verdict: str) -> None:
        name, uid = item["metadata"]["name"], item["metadata"]["uid"]
        number, fault = int(name.split("-")[1]), name.split("-", 2)[2]
        key = f"runs/{name}/{uid}/report"
        self.bucket.put(f"{key}.json", json.dumps(report(number, fault, verdict=verdict)).encode())
        self.bucket.put(f"{key}.html", f"page of {name}".encode())
        artifacts = [{"name": f"report-{end}", "s3": {"key": f"{key}.{end}"}} for end in ("json", "html")]
        done = {"phase": "Succeeded", "finishedAt": "2026-11-25T10:00:00Z", "outputs": {"artifacts": artifacts}}
        phase = "Succeeded" if verdict == "PASS" else "Failed"
        self.kube.patch("workflows", name, {"status": {"phase": phase, "nodes": {"n": done}}})


def waits(item: Object) -> bool:
    nodes = ((item.get("status") or {}).get("nodes") or {}).values()
    return any(node.get("type") == "Suspend" and node.get("phase") == "Running" for node in nodes)


@pytest.fixture
def argo(kube: Kube, own_moto_bucket: Bucket) -> Iterator[Callable[..., Argo]]:
    created: list[Argo] = []

    def begin(kind: type[Argo] = Argo, hold: set[str] | None = None, **verdicts: str) -> Argo:
        item = kind(
            kube, own_moto_bucket, {name.replace("_", "-"): verdict for name, verdict in verdicts.items()}, hold
        )
        item.start()
        created.append(item)
        return item

    yield begin
    for item in created:
        item.over.set()
        item.join()


def steady(cluster: ClusterHandle) -> ClusterStatus:
    return ClusterStatus("3/3 ONLINE", [])


def game_day(
    kube: Kube, bucket: Bucket, drills: str, stop_reason: Callable[[], str] = lambda: "", **rules: Any
) -> GameDay:
    day_state = state.load(bucket, "gd") or state.State("gd", "tiphys", "demo", state.now(), plan.read(drills))
    return GameDay(kube, bucket, day_state, Rules(**rules), stop_reason, steady)


def test_drill_inherits_the_instance_id_of_the_game_day(
    kube: Kube, own_moto_bucket: Bucket, argo: Callable[..., Argo]
) -> None:
    kube.patch("workflows", "gd", {"metadata": {"labels": {INSTANCE_LABEL: "dba"}}})
    argo()
    game_day(kube, own_moto_bucket, "switchover").run()
    assert kube.get("workflows", "gd-01-switchover")["metadata"]["labels"][INSTANCE_LABEL] == "dba"


def test_drills_run_in_sequence_and_results_are_stored(
    kube: Kube, own_moto_bucket: Bucket, argo: Callable[..., Argo], tmp_path: Path
) -> None:
    controller = argo(gd_02_crash="FAIL")
    game_day(kube, own_moto_bucket, "switchover, crash:writers=8, drain-node:switchover-first=true").run()
    assert controller.seen == ["gd-01-switchover", "gd-02-crash", "gd-03-drain-node"] and controller.together == 1
    created = {item["metadata"]["name"]: item for item in drill_runs.drill_workflows(kube, "gd")}
    given = {p["name"]: p["value"] for p in created["gd-02-crash"]["spec"]["arguments"]["parameters"]}
    assert given == {"cluster": "demo", "fault": "crash", "writers": "8"}
    drain = created["gd-03-drain-node"]["spec"]
    assert drain["workflowTemplateRef"]["name"] == "node-drain-drill"
    assert {p["name"]: p["value"] for p in drain["arguments"]["parameters"]} == {
        "cluster": "demo",
        "switchover-first": "true",
    }
    uid = kube.get("workflows", "gd")["metadata"]["uid"]
    assert {item["metadata"]["ownerReferences"][0]["uid"] for item in created.values()} == {uid}
    day_state = state.load(own_moto_bucket, "gd")
    assert (
        day_state is not None
        and day_state.ended_at
        and not day_state.stopped
        and sorted(day_state.looks) == [0, 1, 2, 3]
    )

    for _ in range(2):  # Generating the report again must not add a duplicate to the drill history.
        reported, result = make(own_moto_bucket, day_state, GameDayOptions(), tmp_path)
    assert reported.verdict == "FAIL" and reported.drills_passed == "2 of 3" and result.score < 100
    assert len(own_moto_bucket.keys(history.PREFIX)) == 3
    assert (reported.drills / "02-crash.html").read_bytes() == b"page of gd-02-crash"
    assert 'href="drills/02-crash.html"' in (tmp_path / "report.html").read_text()
    kept = history.read(own_moto_bucket, "tiphys", "demo", "crash", history.datetime.now(history.UTC))
    assert [(item.run, item.verdict, item.like["writers"]) for item in kept] == [("gd-02-crash", "FAIL", "8")]


def test_on_failure_stop_skips_the_remaining_drills(
    kube: Kube, own_moto_bucket: Bucket, argo: Callable[..., Argo]
) -> None:
    controller = argo(gd_01_switchover="INVALID")
    day = game_day(kube, own_moto_bucket, "switchover, crash", on_failure="stop")
    day.run()
    assert controller.seen == ["gd-01-switchover"] and "on-failure is set to stop" in day.state.stopped
    assert sorted(day.state.looks) == [0, 1], "the cluster is checked after the last drill that ran"


def test_refusal_of_a_drill_is_recorded(kube: Kube, own_moto_bucket: Bucket, argo: Callable[..., Argo]) -> None:
    class Refusing(Argo):
        def end(self, item: Object, verdict: str) -> None:
            node = {"type": "Pod", "phase": "Failed", "message": "Error (exit code 3): Refused: it has one server."}
            status = {"phase": "Failed", "message": "child 'n' failed", "nodes": {"n": node}}
            self.kube.patch("workflows", item["metadata"]["name"], {"status": status})

    argo(Refusing)
    day = game_day(kube, own_moto_bucket, "crash")
    day.run()
    assert day.state.children[1].message == "Refused: it has one server"


def test_no_drill_starts_on_an_unsteady_cluster(kube: Kube, own_moto_bucket: Bucket, argo: Callable[..., Argo]) -> None:
    controller = argo()

    def check(cluster: ClusterHandle) -> ClusterStatus:
        return (
            ClusterStatus("2/3 ONLINE", ["the group is not fully ONLINE"])
            if controller.seen
            else ClusterStatus("3/3 ONLINE", [])
        )

    day_state = state.State("gd", "tiphys", "demo", state.now(), plan.read("switchover, crash"))
    GameDay(kube, own_moto_bucket, day_state, Rules(steady_limit_seconds=0.2), check=check).run()
    assert controller.seen == ["gd-01-switchover"] and "not steady" in day_state.stopped


def test_evicted_step_resumes_without_starting_a_drill_twice(
    kube: Kube, own_moto_bucket: Bucket, argo: Callable[..., Argo], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("TIPHYS_WORKFLOW", "gd")
    controller = argo(hold={"gd-01-switchover"})
    first = game_day(kube, own_moto_bucket, "switchover, crash", lambda: "SIGTERM" if controller.seen else "")
    with pytest.raises(Temporary, match="resumes when this step is restarted"):
        first.run()
    assert not child_runs.stopping(kube.get("workflows", "gd-01-switchover")), (
        "evicting the step must not stop the drill"
    )
    uid = kube.get("workflows", "gd-01-switchover")["metadata"]["uid"]
    controller.hold.clear()
    second = game_day(kube, own_moto_bucket, "switchover, crash")
    second.run()
    assert second.state.children[1].uid == uid and controller.seen == ["gd-01-switchover", "gd-02-crash"]
    assert not second.state.stopped


def test_drill_started_before_the_state_was_saved_is_adopted(
    kube: Kube, own_moto_bucket: Bucket, argo: Callable[..., Argo]
) -> None:
    day_state = state.State("gd", "tiphys", "demo", state.now(), plan.read("switchover"))
    uid = kube.get("workflows", "gd")["metadata"]["uid"]
    created = drill_runs.start(kube, drill_runs.manifest(day_state, uid, 1, day_state.entries[0]))
    argo()
    day = game_day(kube, own_moto_bucket, "switchover")
    day.run()
    assert day.state.children[1].uid == created["metadata"]["uid"]


def test_unrelated_workflow_with_the_same_name_is_refused(kube: Kube, own_moto_bucket: Bucket) -> None:
    kube.create("workflows", workflow("gd-01-switchover"))
    with pytest.raises(Refused, match="not belong to this game day"):
        game_day(kube, own_moto_bucket, "switchover").run()


def test_stopping_the_game_day_stops_its_drill(
    kube: Kube, own_moto_bucket: Bucket, argo: Callable[..., Argo], tmp_path: Path
) -> None:
    controller = argo(hold={"gd-01-switchover"})

    def stop_reason() -> str:
        if controller.seen:
            kube.patch("workflows", "gd", {"spec": {"shutdown": "Stop"}})
        return "SIGTERM" if controller.seen else ""

    day = game_day(kube, own_moto_bucket, "switchover, crash", stop_reason)
    day.run()
    assert controller.seen == ["gd-01-switchover"] and day.state.stopped == "the game day was stopped"
    assert child_runs.stopping(kube.get("workflows", "gd-01-switchover"))
    assert day.state.children[1].phase == "Failed" and day.state.children[1].report
    reported, _ = make(own_moto_bucket, day.state, GameDayOptions(), tmp_path)
    assert reported.verdict == "ABORTED"


def test_kill_switch_stops_the_game_day(
    kube: Kube, own_moto_bucket: Bucket, argo: Callable[..., Argo], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(step, "SWITCH_GRACE_SECONDS", 0.0)
    controller = argo(hold={"gd-01-switchover"})

    def disable_drills() -> str:
        if controller.seen:
            kube.patch("configmaps", "tiphys-settings", {"data": {"drills": "off"}})
        return ""

    day = game_day(kube, own_moto_bucket, "switchover, crash", disable_drills)
    day.run()
    assert controller.seen == ["gd-01-switchover"] and "kill switch" in day.state.stopped


def test_drill_over_its_time_limit_is_stopped_and_the_next_one_runs(
    kube: Kube, own_moto_bucket: Bucket, argo: Callable[..., Argo]
) -> None:
    controller = argo(hold={"gd-01-switchover"})
    day = game_day(kube, own_moto_bucket, "switchover, crash", drill_limit_seconds=1.0)
    day.run()
    assert controller.seen == ["gd-01-switchover", "gd-02-crash"] and not day.state.stopped
    assert "exceeded its time limit" in day.state.children[1].message


class ApprovalArgo(Argo):
    """A fake workflow controller whose workflows wait for approval."""

    def nodes(self, name: str) -> Object:
        supplied = [{"name": "approve", "valueFrom": {"supplied": {}}}]
        inputs = {"parameters": [{"name": "approve", "enum": ["YES", "NO"]}]}
        node = {
            "id": "ask",
            "type": "Suspend",
            "phase": "Running",
            "inputs": inputs,
            "outputs": {"parameters": supplied},
        }
        return {"ask": node}


def test_game_day_approval_also_approves_its_drills(
    kube: Kube, own_moto_bucket: Bucket, argo: Callable[..., Argo]
) -> None:
    argo(ApprovalArgo)
    day = game_day(kube, own_moto_bucket, "switchover", approved=True)
    day.run()
    node = kube.get("workflows", "gd-01-switchover")["status"]["nodes"]["ask"]
    assert node["phase"] == "Succeeded" and node["outputs"]["parameters"] == [{"name": "approve", "value": "YES"}]


@pytest.mark.parametrize("how", ["stopped", "deleted"])
def test_no_drill_starts_after_the_game_day_has_ended(
    kube: Kube, own_moto_bucket: Bucket, monkeypatch: pytest.MonkeyPatch, how: str
) -> None:
    """The step receives SIGTERM only some time after its workflow is stopped or deleted."""
    monkeypatch.setenv("TIPHYS_WORKFLOW", "gd")
    monkeypatch.setattr(step, "STOP_SECONDS", 0.2)
    if how == "deleted":
        kube.delete("workflows", "gd")
    else:
        kube.patch("workflows", "gd", {"spec": {"shutdown": "Stop"}})
    day = game_day(kube, own_moto_bucket, "switchover", drill_limit_seconds=0.5)
    day.run()
    assert (
        day.state.stopped == f"the game day was {how}"
        and not day.state.children
        and not drill_runs.drill_workflows(kube, "gd")
    )


def test_pending_drill_is_terminated_and_running_drill_is_stopped(kube: Kube) -> None:
    """Argo ignores Stop while a workflow waits for its lock, so a pending drill must be terminated.

    A running drill must be stopped instead, because Terminate would skip its undo step.
    """
    day_state = state.State("gd", "tiphys", "demo", state.now(), plan.read("switchover, crash, switchover"))
    names = [
        drill_runs.start(kube, drill_runs.manifest(day_state, "uid", number, entry))["metadata"]["name"]
        for number, entry in enumerate(day_state.entries, 1)
    ]
    kube.patch("workflows", names[1], {"status": {"phase": "Running"}})
    kube.patch("workflows", names[2], {"status": {"phase": "Pending", "message": "Waiting for the lock"}})
    for name in names:
        child_runs.stop(kube, name)
    found = [kube.get("workflows", name)["spec"]["shutdown"] for name in names]
    assert found == ["Terminate", "Stop", "Terminate"]


def test_running_drill_has_no_owner_reference(kube: Kube) -> None:
    """If the game day owned a running drill, deleting the game day would delete the drill with its fault active."""
    day_state = state.State("gd", "tiphys", "demo", state.now(), plan.read("switchover"))
    created = drill_runs.start(kube, drill_runs.manifest(day_state, "uid", 1, day_state.entries[0]))
    for phase, owners in (("Running", None), ("Failed", ["gd"])):
        kube.patch("workflows", created["metadata"]["name"], {"status": {"phase": phase}})
        drill_runs.set_owner(kube, kube.get("workflows", "gd"), kube.get("workflows", created["metadata"]["name"]))
        found = kube.get("workflows", created["metadata"]["name"])["metadata"].get("ownerReferences")
        assert (found and [item["name"] for item in found]) == owners


def test_drill_is_not_approved_without_game_day_approval(
    kube: Kube, own_moto_bucket: Bucket, argo: Callable[..., Argo]
) -> None:
    argo(ApprovalArgo)
    day = game_day(kube, own_moto_bucket, "switchover", drill_limit_seconds=0.5)
    day.run()
    found = kube.get("workflows", "gd-01-switchover")
    assert child_runs.stopping(found) and found["status"]["nodes"]["ask"]["phase"] == "Running"


def test_exit_handler_stops_and_reports_a_killed_game_day(
    kube: Kube, own_moto_bucket: Bucket, argo: Callable[..., Argo], tmp_path: Path
) -> None:
    """Make the same calls that the exit handler makes after Stop has ended the step."""
    day_state = state.State("gd", "tiphys", "demo", state.now(), plan.read("switchover, crash"))
    day_state.looks[0] = state.SteadyCheck(state.now(), True, 0.1, "3/3 ONLINE")
    created = drill_runs.start(kube, drill_runs.manifest(day_state, "uid", 1, day_state.entries[0]))
    day_state.children[1] = state.DrillRun(created["metadata"]["name"], created["metadata"]["uid"])
    argo(hold={"gd-01-switchover"})
    assert drill_runs.stop_all(kube, "gd", 120.0) == []
    finalize(kube, day_state)
    assert day_state.stopped and day_state.children[1].report
    reported, result = make(own_moto_bucket, day_state, GameDayOptions(), tmp_path)
    assert reported.verdict == "ABORTED" and [item.verdict for item in result.drills] == ["ABORTED", "NOT RUN"]


def test_reap_stops_only_the_drills_of_ended_game_days(kube: Kube) -> None:
    for name in ("other", "over"):
        kube.create("workflows", workflow(name))
        kube.patch("workflows", name, {"status": {"phase": "Running" if name == "other" else "Failed"}})
    uids = {name: kube.get("workflows", name)["metadata"]["uid"] for name in ("gd", "other", "over")} | {"gone": "gone"}
    for name, uid in uids.items():
        day_state = state.State(name, "tiphys", "demo", state.now(), plan.read("switchover"))
        drill_runs.start(kube, drill_runs.manifest(day_state, uid, 1, day_state.entries[0]))
    assert child_runs.orphans(kube.all("workflows")) == ["gone-01-switchover", "over-01-switchover"]
    child_runs.stop(kube, "gone-01-switchover")
    kube.patch("workflows", "over-01-switchover", {"status": {"phase": "Succeeded"}})
    assert child_runs.orphans(kube.all("workflows")) == []
