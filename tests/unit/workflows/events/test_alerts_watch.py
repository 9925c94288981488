"""Tests of the Sensor's filter for failed servers, mostly with recordings of Oracle's operator."""

import copy
import json
from datetime import UTC, datetime, timedelta

import pytest

from eventsources import watch
from steps.clients.kube.workflows import arguments_of
from steps.orchestration.incidents.start import Incident, parse_event_time
from steps.runbooks.dispatch_failure.step import Failure, dispatch_failure
from tests.help import PROJECT
from tests.help.orchestration.alerts import run_for_change, server_pod
from tiphys.local.events.check import check

RECORDINGS = PROJECT / "tests/data" / "operator-pods"
START = datetime(2026, 12, 18, tzinfo=UTC)
ALREADY_DELETED = {
    "rebuild-hung-member": "mycluster-2",
    "rebuild-secondary": "mycluster-0",
    "deploy-on-old-volumes": "copy-0",
}
"""Maps a recording's name to the pod that is already terminating when the recording starts."""

EXPECTED = {
    "kill-primary": ["demo-0 stopped"],
    "restart-primary-container": ["demo-1 stopped"],
    "delete-primary-pod": ["demo-2 deleted"],
    "kill-two-of-three": ["demo-2 stopped", "demo-0 stopped"],
    "kill-all-servers": ["demo-2 stopped", "demo-1 stopped", "demo-0 stopped"],
    "drain-node-of-primary": ["demo-0 evicted", "demo-0 evicted"],
    "rolling-restart-that-blinds-it": ["demo-2 evicted", "demo-1 evicted", "demo-0 evicted"],
    "scale-down": ["demo-3 deleted", "demo-2 evicted"],
    "scale-up": ["demo-3 deleted"],
    "verify-scratch-cluster": ["verify-demo-603559-0 deleted"],
}
"""The server failures to expect from each recording of pod changes. All other recordings must produce none."""


def at(seconds):
    return (START + timedelta(seconds=seconds)).isoformat()


def changed(pod, fields, time="2026-12-18T00:00:00Z", exit_code=137):
    """Return a copy of `pod`, updated with the fields from one line of a recording."""
    pod = copy.deepcopy(pod)
    (server,) = pod["status"]["containerStatuses"]
    for key, value in fields.items():
        if key == "deletionTimestamp":
            pod["metadata"]["deletionTimestamp"] = time
        elif key.startswith("conditions."):
            kind = key.removeprefix("conditions.")
            others = [each for each in pod["status"]["conditions"] if each["type"] != kind]
            pod["status"]["conditions"] = [*others, {"type": kind, "status": value, "lastTransitionTime": time}]
        elif key == "containers.mysql.restarts":
            server["restartCount"] = value
        elif key == "containers.mysql.state":
            server["state"] = {value: {"finishedAt": time, "exitCode": exit_code}}
    return pod


def replay(name):
    """Replay recorded pod changes. Yield each failure that the Sensor accepts, and whether the cluster was locked."""
    pods, lock = {}, None
    if deleted := ALREADY_DELETED.get(name):
        pods[deleted] = changed(server_pod(deleted, at(-600)), {"deletionTimestamp": True}, at(0))
    for line in map(json.loads, (RECORDINGS / f"{name}.jsonl").read_text().splitlines()):
        run, time = None, at(line["t"])
        if "lock" in line:
            lock = line["lock"]
        elif pod := line.get("added"):
            pods[pod] = server_pod(pod, time)
            pods[pod]["status"] = {"conditions": [], "containerStatuses": [{"name": "mysql"}]}
        elif pod := line.get("changed"):
            old = pods.get(pod) or server_pod(pod, at(-600))
            pods[pod] = changed(old, line["fields"], time)
            run = run_for_change(old, pods[pod])
        else:
            run = run_for_change(None, pods.pop(line["deleted"]))
        if run:
            values = arguments_of(run)
            times = parse_event_time(values["at"]), parse_event_time(values["ready-since"])
            yield Failure(values["pod"], values["change"], *times), lock is not None


@pytest.mark.parametrize("name", sorted(path.stem for path in RECORDINGS.glob("*.jsonl")))
def test_each_recorded_failure_passes_the_filter_once(name):
    failures = list(replay(name))
    assert [f"{failure.pod} {failure.change}" for failure, _ in failures] == EXPECTED.get(name, [])
    # Pod deletions caused by scaling or backup verification are recognized as planned even without a cluster lock.
    if not name.startswith(("scale", "verify")):
        assert all(is_locked for _, is_locked in failures), "the drill or runbook held the lock"


@pytest.mark.parametrize("name", ["kill-two-of-three", "kill-all-servers"])
def test_servers_that_fail_together_are_one_incident(name):
    first, *others = (failure for failure, _ in replay(name))
    assert first.is_separate_from(Incident())
    assert others and not any(each.is_separate_from(Incident("run", first.at, first.at)) for each in others)


@pytest.mark.parametrize(
    ("minutes", "ready_minutes", "is_new"), [(5, 3, True), (5, 0.5, False), (5, None, False), (45, None, True)]
)
def test_later_failure_is_new_only_after_a_recovery_or_a_long_pause(minutes, ready_minutes, is_new):
    time = START + timedelta(minutes=minutes)
    failure = Failure("db-0", "stopped", time, ready_minutes and time - timedelta(minutes=ready_minutes))
    assert failure.is_separate_from(Incident("run", START, START)) is is_new


HEALTHY = server_pod("db-0", at(0))
JOINING = changed(HEALTHY, {"conditions.Ready": "False", "conditions.mysql.oracle.com/ready": "False"})
TERMINATED = {"containers.mysql.state": "terminated"}


@pytest.mark.parametrize(
    ("old", "new", "change"),
    [
        (HEALTHY, changed(HEALTHY, {"containers.mysql.restarts": 1}), "stopped"),
        (JOINING, changed(JOINING, TERMINATED), "stopped"),
        (JOINING, changed(JOINING, TERMINATED, exit_code=0), None),
        (HEALTHY, changed(HEALTHY, {"conditions.Ready": "False"}), "node-lost"),
        (HEALTHY, JOINING, None),
        (HEALTHY, changed(HEALTHY, {"conditions.Ready": "False", "conditions.ContainersReady": "False"}), None),
        (None, HEALTHY, "deleted"),
        (HEALTHY, {**HEALTHY, "metadata": {"name": "db-0", "uid": "second"}}, "deleted"),
    ],
)
def test_changes_that_were_not_recorded_are_classified(old, new, change):
    run = run_for_change(old, new)
    assert (run and arguments_of(run)["change"]) == change


def test_local_gateway_names_the_fields_of_a_watch_that_it_does_not_support():
    source = watch.build()
    assert check(source) == []
    source["spec"]["resource"]["servers"] |= {"resource": "nodes", "filter": {"afterStart": True}}
    paths = [error.partition(":")[0] for error in check(source)]
    assert paths == ["spec.resource.servers.resource", "spec.resource.servers.filter.afterStart"]


def test_local_gateway_creates_the_same_runs_as_argo_events():
    """Compare with the runs that Argo Events 1.9.11 created for a container exit and normal and forced deletions."""
    lines = [json.loads(line) for line in (RECORDINGS.parent / "argo-events-watch.jsonl").read_text().splitlines()]
    pods, runs = {}, []
    for line in (line for line in lines if "pod" in line):
        name = line["pod"]["metadata"]["name"]
        if line["type"] != "ADDED":
            runs.append(run_for_change(pods[name] if line["type"] == "MODIFIED" else None, line["pod"]))
        pods[name] = line["pod"]
    expected = sorted(sorted(line["run"].items()) for line in lines if "run" in line)
    assert sorted(sorted(arguments_of(run).items()) for run in runs if run) == expected != []


def test_step_accepts_a_failure_without_timestamps():
    old = changed(server_pod("demo-0", at(-600)), {"conditions.Ready": "False"})
    new = copy.deepcopy(old)
    new["status"]["containerStatuses"][0]["state"] = {"waiting": {"reason": "CrashLoopBackOff"}}
    arguments = [f"--{name}={value}" for name, value in arguments_of(run_for_change(old, new)).items()]
    values = dispatch_failure.make_context("step", ["--namespace=tiphys", *arguments]).params
    assert (values["change"], values["at"], values["ready_since"]) == ("stopped", None, None)
