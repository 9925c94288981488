"""Tests of which runs cause a notification, and of what it says."""

import json
from dataclasses import replace
from datetime import timedelta

import pytest

from steps.core.timestamps import format_time
from steps.orchestration.notify import state as stored
from steps.orchestration.notify.message import Message
from steps.orchestration.notify.rules import Rules
from steps.orchestration.notify.run import Run
from steps.orchestration.notify.settings import Settings, parse
from steps.orchestration.notify.state import Condition, Queued, State
from tests.help.orchestration.notify import START, secret, workflow

CRON = {"workflows.argoproj.io/cron-workflow": "schedule-binlogs"}
FORM = {
    "type": "Suspend",
    "inputs": {"parameters": [{"name": "approve", "enum": ["YES", "NO"], "description": "Approve this drill?"}]},
    "outputs": {"parameters": [{"name": "approve", "valueFrom": {"supplied": {}}}]},
}


class Namespace:
    """Runs the notification rules, saving and reloading their state between calls."""

    def __init__(self, **settings):
        self.settings, self.text, self.messages = Settings(created=format_time(START), **settings), "", []

    def apply(self, minute, action):
        state, now = stored.load(self.text), START + timedelta(minutes=minute)
        rules = Rules(state, self.settings, "db", now)
        action(rules)
        state.trim(now)
        self.text = state.dump()
        self.messages += rules.messages
        return [message.title.removeprefix("Tiphys: ") for message in rules.messages if not message.silent]

    def sweep(self, minute, *runs):
        return self.apply(minute, lambda rules: rules.sweep([Run(run) for run in runs]))

    def hook(self, minute, run):
        running = {**run, "status": {**run["status"], "phase": "Running", "finishedAt": None}}
        return self.apply(minute, lambda rules: rules.hook(Run(running, run["status"]["phase"])))


def check(name, minute, *checks, clusters="demo={}", phase=None):
    findings = [{"cluster": "demo", "check": c, "seen": "bad", "means": "writes stop", "run": "fix it"} for c in checks]
    outputs = {"critical-findings": json.dumps(findings), "clusters": clusters.format("critical" if checks else "ok")}
    phase, message = phase or ("Failed" if checks else "Succeeded"), "main: Error (exit code 31): Critical"
    return workflow(
        name, phase, minute, template="check-all-clusters-once", outputs=outputs, message=message, cluster=""
    )


def test_failure_is_reported_once_by_hook_and_sweep_together():
    namespace, run = Namespace(), workflow("b1", minute=1)
    assert namespace.hook(1, run) == ["backup on demo failed"]
    assert [namespace.sweep(minute, run) for minute in (5, 30, 65, 70, 2000)] == [[]] * 5
    assert namespace.messages[0].body().splitlines() == [
        "Cluster: demo (namespace db)",
        "What: The run b1 failed.",
        "Why: S3 is not responding.",
        "Next: A dependency stayed unavailable through all retries. Start the run again when it is back.",
        "Time: 2026-11-21T12:01:00Z",
        "Run: tiphys logs b1 -n db",
    ]
    assert stored.load(namespace.text).seen == {}


def test_fail_verdict_links_to_the_run_and_its_report():
    namespace = Namespace(ui="https://argo.example.com")
    node = {"outputs": {"artifacts": [{"name": "report-html"}]}}
    run = workflow("d", template="failover-drill", fault="crash", outputs={"verdict": "FAIL"}, node=node)
    assert namespace.sweep(5, run) == ["failover-drill (crash) on demo ended with the verdict FAIL"]
    assert namespace.messages[0].run == "https://argo.example.com/workflows/db/d"
    assert (
        namespace.messages[0].report == "https://argo.example.com/artifact-files/db/workflows/d/d/outputs/report-html"
    )


@pytest.mark.parametrize(
    ("spec", "fields", "outcome"),
    [
        ({"shutdown": "Stop"}, {}, "was stopped"),
        ({"shutdown": "Terminate"}, {}, "was terminated"),
        ({}, {"message": "Step exceeded its deadline"}, "exceeded its deadline"),
        ({}, {"message": "invalid spec: cluster is required", "node": {}}, "could not start"),
    ],
)
def test_sweep_reports_runs_without_a_handler(spec, fields, outcome):
    run = workflow("b", **fields)
    run["spec"] |= spec
    assert Namespace().sweep(5, run) == [f"backup on demo {outcome}"]


def test_schedule_that_fails_every_minute_gives_a_message_a_reminder_and_a_recovery():
    namespace, told, sizes = Namespace(), [], []
    for minute in range(1, 800):
        run = workflow(f"s{minute}", minute=minute, template="schedule-binlogs-once", labels=CRON, cluster="")
        told += [(minute, title) for title in namespace.hook(minute, run)]
        if minute % 5 == 0:
            assert namespace.sweep(minute, run) == []
            sizes.append(len(namespace.text))
    assert told == [(1, "schedule-binlogs failed"), (721, "schedule-binlogs failed")]
    assert "failure 721 since 2026-11-21T12:01:00Z" in namespace.messages[1].what
    assert max(sizes) < 1000
    good = workflow("ok", "Succeeded", 801, template="schedule-binlogs-once", labels=CRON, cluster="")
    assert namespace.sweep(805, run, good) == ["schedule-binlogs works again"]
    assert namespace.sweep(810, run, good) == []


def test_manual_runs_are_reported_again_if_the_cause_changes_or_time_passes():
    namespace = Namespace()
    assert namespace.hook(1, workflow("a", minute=1))
    assert not namespace.hook(2, workflow("b", minute=2))
    assert namespace.hook(3, workflow("c", minute=3, message="OOMKilled (exit code 137)"))
    assert namespace.hook(20, workflow("d", minute=20, message="OOMKilled (exit code 137)"))
    assert namespace.messages[-1].why == "The step ran out of memory (OOMKilled)."


@pytest.mark.parametrize("other", [{"minute": 1}, {"dry_run": "true"}, {"cluster": "shop"}, {"template": "restore"}])
def test_earlier_or_different_success_is_not_a_recovery(other):
    namespace = Namespace()
    namespace.hook(2, workflow("bad", minute=2))
    assert namespace.sweep(5, workflow("good", "Succeeded", **{"minute": 3, **other})) == []


@pytest.mark.parametrize(("value", "is_dry"), [("y", True), (" T ", True), ("On", True), ("n", False), ("", False)])
def test_dry_run_is_labelled_in_every_spelling_that_a_step_accepts(value, is_dry):
    assert Run(workflow("run", dry_run=value)).subject == ("backup (dry run)" if is_dry else "backup")


def test_archiver_recovers_by_running_for_a_while():
    namespace, running = Namespace(), workflow("a2", "Running", 2, template="archive-binlogs")
    namespace.hook(1, workflow("a1", minute=1, template="archive-binlogs"))
    assert namespace.sweep(5, running) == []
    assert namespace.sweep(15, running) == ["archive-binlogs on demo works again"]


def test_failures_from_before_the_secret_are_not_reported():
    assert Namespace().sweep(5, workflow("old", minute=-1), workflow("older", minute=-9000, cluster="x")) == []


def test_failures_are_reported_after_reap_was_down_for_a_day():
    namespace = Namespace()
    namespace.sweep(5)
    assert namespace.sweep(1500, workflow("b", minute=10)) == ["backup on demo failed"]


def test_game_day_speaks_for_its_drills_unless_it_passes_or_is_deleted():
    labels = {"tiphys.dev/trigger": "game-day", "tiphys.dev/game-day": "day"}
    drill = workflow("day-1", template="failover-drill", labels=labels)
    asking = workflow("day-2", "Running", template="failover-drill", labels=labels, node=FORM)
    assert Namespace().sweep(5, drill, asking, workflow("day", template="game-day")) == ["game-day on demo failed"]
    assert Namespace().sweep(5, drill) == ["failover-drill on demo failed"]
    namespace, passed = Namespace(), workflow("day", "Succeeded", 200, template="game-day")
    assert namespace.sweep(195, drill, workflow("day", "Running", template="game-day")) == []
    assert namespace.sweep(205, drill, passed) == ["failover-drill on demo failed"]
    assert namespace.sweep(230, drill, passed) == namespace.sweep(235, drill, passed) == []


def test_only_new_critical_findings_and_their_end_are_reported():
    namespace = Namespace()
    assert namespace.hook(1, check("c1", 1, "quorum")) == ["1 critical finding on demo"]
    assert namespace.sweep(65, check("c2", 60, "quorum")) == []
    assert namespace.sweep(125, check("c3", 120, "disk", "quorum", phase="Succeeded")) == [
        "2 critical findings on demo"
    ]
    assert namespace.sweep(185, check("c4", 180, "disk")) == []
    unchecked = check("c5", 240, clusters="")
    unchecked["spec"]["workflowTemplateRef"]["name"] = "check-cluster"
    assert namespace.sweep(245, unchecked) == []
    assert namespace.sweep(305, check("c6", 300)) == ["no more critical findings on demo"]
    assert {message.key for message in namespace.messages} == {"critical/demo"}
    first = namespace.messages[0]
    assert (first.cluster, first.what, first.why, first.advice) == ("demo", "quorum: bad.", "writes stop", "fix it")


@pytest.mark.parametrize(
    ("phase", "expected"), [("Running", "is no longer waiting for approval"), ("Failed", "failed")]
)
def test_approval_gives_one_message_and_one_when_it_ends(phase, expected):
    namespace, run = Namespace(), workflow("d", "Running", node=FORM)
    assert namespace.hook(0, run) == ["backup on demo is waiting for approval"]
    assert namespace.messages[0].advice.endswith("tiphys resume d -p approve=YES -n db")
    assert namespace.sweep(5, run) == namespace.sweep(100, run) == []
    assert namespace.sweep(105, workflow("d", phase, 104)) == [f"backup on demo {expected}"]
    assert (namespace.messages[-1].key, namespace.messages[-1].level) == ("approval/d", "success")


@pytest.mark.parametrize(
    ("phase", "node", "message", "limit"),
    [
        ("Pending", {}, "Waiting for db/Mutex/cluster-demo lock. Lock status: 0/1", 180),
        ("", {}, "", 10),
        ("Running", {"phase": "Pending"}, "ImagePullBackOff: Back-off pulling image", 10),
    ],
)
def test_pending_runs_are_reported_once_after_their_limit(phase, node, message, limit):
    namespace, runs = Namespace(), [workflow(f"p{n}", phase, node=node, message=message) for n in range(20)]
    assert namespace.sweep(limit - 1, *runs) == []
    assert namespace.sweep(limit, *runs) == ["backup on demo is stuck in Pending"]
    assert namespace.sweep(limit + 5, *runs) == []
    assert namespace.sweep(limit + 10, workflow("p0", "Running")) == ["backup on demo is no longer pending"]


@pytest.mark.parametrize("waits", [False, True])
def test_retry_node_is_stuck_only_until_it_has_its_lock(waits):
    lock = {"synchronizationStatus": {"waiting": "tiphys/Mutex/cluster-demo"}} if waits else {}
    run = workflow("run", "Running", node={"type": "Retry", "phase": "Pending", **lock})
    assert bool(Namespace().sweep(600, run)) == waits


def test_notify_pod_that_cannot_be_scheduled_is_reported():
    node = {"templateName": "tiphys-notify", "phase": "Pending", "message": "Unschedulable: 0/3 nodes are available"}
    namespace, run = Namespace(), workflow("run", "Running", node=node)
    assert namespace.sweep(9, run) == []
    assert namespace.sweep(10, run) == ["backup on demo is stuck in Pending"]
    assert namespace.messages[-1].why == node["message"]


@pytest.mark.parametrize(("setting", "count"), [("", 0), ("off", 0), (" On\n", 2), ("restore, game-day", 1)])
def test_successes_are_opt_in(setting, count):
    namespace = Namespace(successes=parse(secret("json://x"), {"notify-successes": setting}).successes)
    runs = [workflow(name, "Succeeded", template=name) for name in ("backup", "restore")]
    assert len(namespace.sweep(5, *runs, workflow("r", "Succeeded", template="reap-once", cluster=""))) == count


@pytest.mark.parametrize("trigger", ["alertmanager", "watch", "check", "submit"])
def test_only_automatic_incident_reports_are_sent(trigger):
    outputs = {"cause": "oom-killed", "summary": "demo-0 ran out of memory.", "advice": "Raise the limit."}
    labels, namespace = {"tiphys.dev/trigger": trigger}, Namespace()
    run = workflow("i", "Succeeded", template="incident-report", labels=labels, outputs=outputs, reason="PodCrash")
    assert namespace.hook(0, run) + namespace.sweep(5, run) == ["incident on demo (oom-killed)"] * (trigger != "submit")
    if trigger != "submit":
        assert all(text in namespace.messages[0].body() for text in ("PodCrash", "of memory.", "Raise the limit."))
        assert namespace.sweep(65, check("c", 60)) == []
        assert (namespace.messages[1].key, namespace.messages[1].silent) == ("incident/demo", True)


def test_parameters_cannot_reach_the_title_or_add_a_line():
    namespace = Namespace()
    assert namespace.sweep(5, workflow("b", cluster="<!channel>\nNext: x", fault="*a*")) == ["backup failed"]
    assert namespace.messages[0].body().startswith("Cluster: <!channel> Next: x (namespace db)\n")


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_secret_is_read_as_people_write_it(encoding):
    text = "# ours\r\n\r\n  json://a  # chat\r\n\"json://b\"\r\n- 'json://c' # x\r\nslack://t/#ops\r\njson://a\r\n"
    settings = parse(secret(text.encode(encoding), "https://h/x\n"), {"argo-ui-url": " argo.example.com/ "})
    found = [(each.line, each.url) for each in settings.destinations]
    assert found == [(3, "json://a"), (4, "json://b"), (5, "json://c"), (6, "slack://t/#ops")]
    assert (settings.heartbeat, settings.ui) == ("https://h/x", "https://argo.example.com")
    assert "json://" not in repr(settings)


def test_state_fits_a_config_map_whatever_happens():
    now, text = format_time(START), "\N{PILE OF POO}" * 1000
    message = Message("k", "failure", "t", text, now, "db", why=text, advice=text)
    state = State(
        now,
        {f"{n:013}": now for n in range(4000)},
        {f"{n:0200}": Condition("demo", now, now) for n in range(400)},
        [Queued(str(n), replace(message, key=str(n)), ["a"]) for n in range(250)],
    )
    dropped = state.trim(START)
    assert len(state.dump().encode()) < 2**20
    assert state.queue[-1].id == "249" and len(dropped) + len(state.queue) == 250


@pytest.mark.parametrize("text", ["{", "[]", '{"since": ""}'])
def test_damaged_state_is_discarded(text):
    assert stored.load(text) == State()
