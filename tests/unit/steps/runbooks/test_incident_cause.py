"""Tests of determining an incident's likely cause, from real server logs and recordings of Oracle's operator."""

from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any

import pytest

from steps.orchestration.incident_analysis import attribution as own_runs
from steps.orchestration.incident_analysis import wording
from steps.orchestration.incident_analysis.cause import diagnose
from steps.orchestration.incident_analysis.evidence import ContainerRun, Evidence
from tests.help.runbooks.incidents import PODS, event, members, oracle, real

SURVIVORS = ("demo-0", "demo-2")


def ago(evidence: Evidence, seconds: float) -> datetime:
    return evidence.at - timedelta(seconds=seconds)


def exited(code: int, reason: str = "Error", *messages: str) -> Evidence:
    """Return a cluster in which mysqld of demo-1 has just logged some errors and exited."""
    evidence = real("healthy", SURVIVORS)
    evidence = replace(evidence, at=evidence.at + timedelta(minutes=10))
    pod, at = evidence.servers[1], ago(evidence, 20)
    ended = {"exitCode": code, "reason": reason, "startedAt": str(ago(evidence, 600)), "finishedAt": str(at)}
    status = next(status for status in pod["status"]["containerStatuses"] if status["name"] == "mysql")
    status |= {"state": {"waiting": {"reason": "CrashLoopBackOff"}}, "lastState": {"terminated": ended}}
    return logged(evidence, "demo-1", at, *messages)


def logged(evidence: Evidence, pod: str, at: datetime, *messages: str) -> Evidence:
    run = next(run for run in evidence.logs if run.pod == pod)
    lines = "".join(f"{at.isoformat()} 0 [ERROR] [MY-{n}] [Server] {text}\n" for n, text in enumerate(messages))
    return replace(evidence, logs={**evidence.logs, run: evidence.logs[run] + lines})


@pytest.mark.parametrize(
    ("recording", "kind", "pods", "earlier"),
    [
        ("healthy", "none", (), []),
        ("switch", "primary-switched", (), []),
        ("abort", "crashed", ("demo-1",), ["primary-switched"]),
        ("delete", "pod-deleted", ("demo-2",), ["crashed", "primary-switched"]),
        ("expel", "expelled", ("demo-0",), ["pod-deleted", "crashed", "primary-switched"]),
        ("shutdown", "shut-down", ("demo-1",), ["expelled", "pod-deleted", "crashed", "primary-switched"]),
    ],
)
def test_newest_fault_of_real_servers_is_the_cause(recording: str, kind: str, pods: Any, earlier: Any) -> None:
    cause = diagnose(real(recording, SURVIVORS if recording == "shutdown" else PODS))
    assert (cause.kind, cause.pods, [each.kind for each in cause.earlier]) == (kind, pods, earlier)
    assert cause.former_primary == ("" if recording == "expel" else "".join(pods))


@pytest.mark.parametrize(
    ("recording", "seconds", "online", "kind", "pods"),
    [
        ("delete-primary-pod", 20, PODS, "pod-deleted", ("demo-2",)),
        ("delete-primary-pod", 120, PODS[:2], "pod-deleted", ("demo-2",)),
        ("drain-node-of-primary", 30, PODS[1:], "evicted", ("demo-0",)),
        # These recordings show failing probes, but no exit codes and no kill by the kubelet, so the cause is unknown.
        ("kill-primary", 40, PODS[1:], "unknown", ("demo-0",)),
        ("restart-primary-container", 60, SURVIVORS, "unknown", ("demo-1",)),
        ("kill-two-of-three", 50, (), "unknown", PODS),
        ("kill-all-servers", 30, (), "unknown", PODS),
        ("scale-down", 80, PODS, "none", ()),
        ("kill-router", 60, PODS, "none", ()),
        ("refused-version", 20, (), "never-started", ()),
        ("deploy", 68, (), "never-started", ()),
    ],
)
def test_recordings_of_oracles_operator(recording: str, seconds: int, online: Any, kind: str, pods: Any) -> None:
    cause = diagnose(oracle(recording, seconds, online))
    assert (cause.kind, cause.pods) == (kind, pods)


@pytest.mark.parametrize("recording", ["delete-primary-pod", "drain-node-of-primary"])
def test_drill_that_holds_the_lock_is_the_cause(recording: str) -> None:
    evidence = oracle(recording, 30, PODS, lock=True)
    cause = diagnose(evidence)
    assert cause.kind == "own-run" and f"`tiphys logs {cause.detail} -n tiphys`" in wording.advice(cause, evidence)
    assert diagnose(replace(evidence, runs=[])).kind != "own-run", "the lock of a run that is gone explains nothing"


ABORT = "The plugin encountered a critical error and will abort: Fatal error during execution of Group Replication"


@pytest.mark.parametrize(
    ("code", "reason", "messages", "kind", "detail"),
    [
        (137, "OOMKilled", (), "oom-killed", ""),
        (137, "Error", (), "killed", ""),
        (139, "Error", (), "crashed", "signal 11"),
        (139, "Error", ("Assertion failure: btr0cur.cc:339",), "crashed", "assertion failure"),
        (2, "Error", ("Operating system error number 28 in a file operation.", "[FATAL] x"), "disk-full", ""),
        (0, "Completed", (), "shut-down", ""),
        (0, "Completed", ("Member was expelled from the group due to network failures", ABORT), "expelled", ""),
        (0, "Completed", ("The applier thread execution was aborted.", ABORT), "replication-error", ""),
        (1, "Error", ("unknown variable 'a=b'.", "Aborting"), "start-failed", ""),
        (255, "Unknown", (), "unknown", "exit code 255"),
        (2, "Error", ("Duplicate entry 'Disk is full' for key",), "unknown", "exit code 2"),
    ],
)
def test_exit_is_explained_by_its_code_and_log(code: int, reason: str, messages: Any, kind: str, detail: str) -> None:
    cause = diagnose(exited(code, reason, *messages))
    assert (cause.kind, cause.pods, cause.detail) == (kind, ("demo-1",), detail)
    assert any(f"exited with code {code}" in line for line in cause.proof)


@pytest.mark.parametrize(
    ("reason", "message", "seconds", "kind"),
    [
        ("Killing", "Container mysql failed liveness probe, will be restarted", 140, "probe-killed"),
        ("Killing", "Container mysql failed liveness probe, will be restarted", 400, "killed"),
        ("Killing", "Container sidecar failed liveness probe, will be restarted", 30, "killed"),
        ("Killing", "Stopping container mysql", 140, "pod-deleted"),
        ("Killing", "Stopping container mysql", 2, "killed"),
        ("Unhealthy", "Liveness probe failed", 30, "killed"),
        ("Evicted", "The node was low on resource: memory.", 21, "node-pressure"),
        ("NodeNotReady", "Node is not ready", 2, "node-lost"),
    ],
)
def test_event_explains_a_sigkill_only_if_it_ordered_it(reason: str, message: str, seconds: int, kind: str) -> None:
    evidence = exited(137)
    assert diagnose(replace(evidence, events=[event("demo-1", reason, message, ago(evidence, seconds))])).kind == kind


@pytest.mark.parametrize(
    ("condition", "status", "online", "kind"),
    [
        ("Ready", "Unknown", SURVIVORS, "node-lost"),
        ("MemoryPressure", "True", SURVIVORS, "node-pressure"),
        ("MemoryPressure", "True", PODS, "none"),
    ],
)
def test_node_condition_is_a_cause_if_a_member_is_down(condition: str, status: str, online: Any, kind: str) -> None:
    evidence = real("healthy", online)
    changed = {"type": condition, "status": status, "lastTransitionTime": str(evidence.at)}
    node = {"metadata": {"name": evidence.servers[1]["spec"]["nodeName"]}, "status": {"conditions": [changed]}}
    assert diagnose(replace(evidence, nodes=[node])).kind == kind


def test_deletion_on_a_cordoned_node_is_an_eviction() -> None:
    evidence = real("healthy", SURVIVORS)
    stopped = event("demo-1", "Killing", "Stopping container mysql", evidence.at, source={"host": "a"})
    node = {"metadata": {"name": "a"}, "spec": {"unschedulable": True}}
    assert diagnose(replace(evidence, events=[stopped], nodes=[node])).kind == "evicted"


def test_pod_that_is_younger_than_its_volume_was_deleted_even_without_events() -> None:
    evidence = real("healthy")
    evidence.servers[1]["metadata"]["creationTimestamp"] = str(evidence.at + timedelta(hours=1))
    claim = {"metadata": {"name": "datadir-demo-1", "creationTimestamp": str(evidence.at)}}
    assert diagnose(replace(evidence, claims=[claim])).kind == "pod-deleted"
    assert diagnose(evidence).kind == "none"


@pytest.mark.parametrize(
    ("message", "kind"),
    [
        ("Disk is full writing './binlog.000002' (OS errno 28 - No space left on device).", "disk-full"),
        ("This server is not able to reach a majority of members in the group. This server will now b", "quorum-lost"),
    ],
)
def test_log_of_a_running_server_gives_the_cause(message: str, kind: str) -> None:
    evidence = real("healthy", ())
    assert diagnose(logged(evidence, "demo-0", evidence.at, message)).kind == kind


def test_second_failure_during_an_incident_is_named_too() -> None:
    evidence = replace(exited(137, "OOMKilled"), members={})
    evidence = replace(evidence, events=[event("demo-0", "Killing", "Stopping container mysql", ago(evidence, 2))])
    assert wording.headline(diagnose(evidence), evidence).endswith("; also demo-0: pod-deleted.")


def test_deleting_the_pod_of_an_expelled_member_is_not_the_cause() -> None:
    evidence = real("healthy", SURVIVORS)
    evidence = logged(evidence, "demo-1", evidence.at, "Member was expelled from the group due to network failures")
    deleted = event("demo-1", "Killing", "Stopping container mysql", ago(evidence, -60))
    assert diagnose(replace(evidence, events=[deleted])).kind == "expelled"


def test_restart_before_the_period_is_listed_but_is_not_the_cause() -> None:
    evidence = real("abort")
    cause = diagnose(replace(evidence, at=evidence.at + timedelta(days=3), since=evidence.at + timedelta(days=2)))
    assert cause.kind == "none" and cause.earlier[0].kind == "crashed"


@pytest.mark.parametrize("online", [SURVIVORS, PODS[:2], ()])
def test_crash_that_is_over_does_not_explain_a_member_that_is_down_now(online: Any) -> None:
    cause = diagnose(real("abort", online))
    assert cause.kind == "unknown" and cause.earlier[0].kind == "crashed"


def test_failure_before_the_period_is_the_cause_if_the_member_is_still_down() -> None:
    evidence = exited(137, "OOMKilled")
    assert diagnose(replace(evidence, since=evidence.at)).kind == "oom-killed"


def test_summary_says_that_an_incident_is_over() -> None:
    evidence = real("abort")
    evidence = replace(evidence, at=evidence.at + timedelta(minutes=40))
    assert wording.summary(diagnose(evidence), evidence) == (
        "mysqld in demo-1 (the primary) crashed (signal 6) at 09:03:32 UTC. That was 40 min before this report and "
        "the group has recovered: 3 of 3 members are ONLINE, and the primary is demo-0."
    )


def test_primary_that_has_just_crashed_is_not_reported_as_the_primary() -> None:
    states = members(("demo-1", *SURVIVORS))
    del states["demo-1"]
    evidence = replace(exited(137), members=states)
    assert evidence.primaries == [] and "no primary" in wording.summary(diagnose(evidence), evidence)


@pytest.mark.parametrize(
    ("step", "parameters", "reason", "kind"),
    [
        ("drill-measure", {"fault": "crash"}, "Error", "own-run"),
        ("drill-measure", {"fault": "crash"}, "OOMKilled", "oom-killed"),
        ("drill-measure", {"fault": "router-kill"}, "Error", "killed"),
        ("drill-measure", {"fault": "crash", "cluster": "other"}, "Error", "killed"),
        ("drill-preflight", {"fault": "crash"}, "Error", "killed"),
        ("rolling-restart", {}, "Error", "killed"),
    ],
)
def test_run_explains_only_what_it_does(step: str, parameters: Any, reason: str, kind: str) -> None:
    evidence = exited(137, reason)
    values = [{"name": name, "value": value} for name, value in {"cluster": "demo", **parameters}.items()]
    node = {"type": "Pod", "templateName": step, "startedAt": str(ago(evidence, 60))}
    run = {"metadata": {"name": "run"}, "spec": {"arguments": {"parameters": values}}, "status": {"nodes": {"a": node}}}
    assert diagnose(replace(evidence, runs=own_runs.of_cluster([run], "demo"))).kind == kind


def test_second_collection_keeps_the_log_of_a_pod_that_is_gone() -> None:
    first, second = real("abort"), real("delete")
    gone = ContainerRun("demo-2", first.servers[2]["metadata"]["uid"], "mysql", 0)
    assert gone not in second.logs and second.after(first).logs[gone] == first.logs[gone]


def test_without_any_evidence_the_cause_is_unknown() -> None:
    at = real("healthy").at
    assert diagnose(Evidence("demo", "tiphys", at, at)).kind == "unknown"


@pytest.mark.parametrize(("typed", "counts"), [("true", False), (" Yes", False), ("1", False), ("no", True)])
def test_dry_run_in_any_spelling_cannot_have_caused_a_disruption(typed, counts):
    parameters = [{"name": "cluster", "value": "shop"}, {"name": "dry-run", "value": typed}]
    run = {"metadata": {"name": "drill"}, "spec": {"arguments": {"parameters": parameters}}}
    assert bool(own_runs.of_cluster([run], "shop")) == counts
