"""Tests the hourly check with several clusters, of which some hang."""

import json
import subprocess
import sys
import threading
import time
import uuid
from collections import Counter
from types import SimpleNamespace

import pytest

from steps.cluster.model.client import Kube
from steps.core.errors import FoundCritical, TimedOut
from steps.runbooks.check_all_clusters import concurrent_checks, step
from tests.help.tiphys.fleet import add_cluster, add_namespace, finished_run

HANGS_IN_A_POOL = """
import threading, steps.cli
from steps.core.threads import map_in_threads
from steps.runbooks.check_all_clusters import step
step._MAX_SECONDS = 1
step.examine = lambda *_: map_in_threads(threading.Event.wait, [threading.Event()])
steps.cli.main()
"""


@pytest.fixture
def team(kube, tmp_path, monkeypatch):
    monkeypatch.setenv("STEP_OUTPUTS", str(tmp_path))
    monkeypatch.delenv("S3_BUCKET", raising=False)
    return add_namespace(kube, f"team-{uuid.uuid4().hex[:6]}")


def add_stopped_clusters(team, *names):
    for name in names:
        secret = add_cluster(team, name, backups="on")["spec"]["secretName"]
        team.create("secrets", {"metadata": {"name": secret}, "stringData": {"rootPassword": "x"}})


def checked(cluster_metrics):
    return {entry["cluster"]: entry["checked"] for entry in json.loads(cluster_metrics)}


def test_lists_of_the_namespace_are_read_once(team, monkeypatch):
    add_stopped_clusters(team, "a", "b", "c")
    team.create("workflows", {**finished_run("backup", {}), "status": {"phase": "Running"}})
    lists = Counter()
    send = Kube.all

    def count(kube, resource, labels="", fields=""):
        if not fields:
            lists[resource, labels] += 1
        return send(kube, resource, labels, fields)

    monkeypatch.setattr(Kube, "all", count)
    monkeypatch.setattr("steps.cluster.model.client._CACHE_SECONDS", 3600)
    with pytest.raises(FoundCritical):
        step.check_all_clusters.function(team.namespace)
    assert lists["pods", ""] == lists["cronworkflows", ""] == lists["persistentvolumeclaims", ""] == 1
    # Nodes are always read, because a cordon is compared with the current state of its run.
    repeated = {key for key, times in lists.items() if times > 2 and "mysql.oracle.com/cluster=" not in key[1]}
    assert repeated == {("nodes", "")}


def test_shared_list_expires_and_other_reads_are_current(team, fast_clock):
    shared = team.caching([("innodbclusters", "", "")])
    assert shared.clusters() == []
    add_cluster(team, "a")
    assert shared.clusters() == []
    assert shared.cluster("a").labels == {}
    team.label("innodbclusters", "a", {"team": "shop"})
    assert shared.cluster("a").labels == {"team": "shop"}
    fast_clock.sleep(31)
    assert len(shared.clusters()) == 1


def test_hung_clusters_cost_only_their_own_results(team, tmp_path, monkeypatch):
    add_stopped_clusters(team, "hung-1", "hung-2", "shop")
    examine = step.examine
    write_outputs = step.write_outputs
    released = threading.Event()
    stored = []

    def examine_or_hang(cluster, *shared):
        if cluster.name == "shop":
            return examine(cluster, *shared)
        released.wait()
        raise TimedOut("The test has ended.")

    def store(outputs):
        write_outputs(outputs)
        stored.append(checked((tmp_path / "cluster-metrics").read_text()))
        if stored[-1]["shop"] == "1":
            clock.monotonic = lambda: float("inf")

    clock = SimpleNamespace(monotonic=time.monotonic)
    monkeypatch.setattr(concurrent_checks, "time", clock)
    monkeypatch.setattr(concurrent_checks, "abandon_threads", lambda: None)
    monkeypatch.setattr(concurrent_checks, "_SLOTS", 1)
    monkeypatch.setattr(concurrent_checks, "_SLOT_SECONDS", 0.01)
    monkeypatch.setattr(concurrent_checks, "_STORE_SECONDS", 0.05)
    monkeypatch.setattr(step, "_MAX_SECONDS", 60)
    monkeypatch.setattr(step, "examine", examine_or_hang)
    monkeypatch.setattr(step, "write_outputs", store)
    try:
        with pytest.raises(TimedOut, match="hung-1 did not end") as error:
            step.check_all_clusters.function(team.namespace)
    finally:
        released.set()
    outputs = error.value.outputs
    assert stored[-1] == checked(outputs.cluster_metrics) == {"shop": "1", "hung-1": "0", "hung-2": "0"}
    assert outputs.clusters == "shop=critical"
    assert {each["cluster"] for each in json.loads(outputs.critical_findings)} == {"shop"}
    missing = json.loads(outputs.report.read_text())["missing"]
    assert [(each["cluster"], each["check"]) for each in missing] == [(f"hung-{n}", "not checked") for n in (1, 2)]


@pytest.mark.variation
def test_step_exits_with_a_warning_while_a_thread_hangs(team, tmp_path):
    add_stopped_clusters(team, "shop")
    command = [sys.executable, "-c", HANGS_IN_A_POOL, "check-all-clusters", f"--namespace={team.namespace}"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == TimedOut.exit_code, done.stderr
    assert (tmp_path / "health").read_text() == "warning"
    assert checked((tmp_path / "cluster-metrics").read_text()) == {"shop": "0"}
