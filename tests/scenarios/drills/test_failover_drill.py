"""Tests of failover drills on the local platform, with real servers and Routers."""

import json
import os
import signal
from collections.abc import Iterator
from contextlib import closing, suppress
from functools import partial
from http import HTTPStatus
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

import pytest
import yaml

from steps.clients.mysql.connection import SERVER_PORT, query, session
from steps.cluster.model.credentials import root_credentials
from tests.help import PROJECT
from tests.help.scenarios.cluster_health import ledgers, lock_of, topology, wait_until_healthy
from tests.help.scenarios.operator_changes import Changes
from tests.help.scenarios.platform_run import Platform, wait_for
from tests.help.scenarios.run_steps import phase, running_pods, step_phases

EXAMPLE = PROJECT / "examples/webapp"
OUTPUTS = {
    "verdict",
    "write-downtime-seconds",
    "read-downtime-seconds",
    "lost-writes",
    "in-doubt-writes",
    "new-primary",
    "report",
}


@pytest.fixture
def cluster(platform: Platform, demo: str) -> Iterator[str]:
    """Wait until the cluster is healthy, and check afterwards that the drill cleaned up."""
    wait_until_healthy(platform, demo)
    yield demo
    assert lock_of(platform, demo) is None, "the drill left the cluster locked"
    assert ledgers(platform, demo) == [], "the drill left its ledger behind"


def serves_a_visit(address: str) -> bool:
    with suppress(OSError), closing(HTTPConnection(address, 8080, timeout=60)) as connection:
        connection.request("GET", "/")
        with connection.getresponse() as response:
            return response.status == HTTPStatus.OK
    return False


@pytest.fixture
def application(platform: Platform, cluster: str) -> Iterator[str]:
    """Deploy the example application and return its URL."""
    kube, resources = platform.kube, {"Pod": "pods", "Deployment": "deployments", "Service": "services"}
    resources |= {"Secret": "secrets", "PodDisruptionBudget": "poddisruptionbudgets"}
    secret = {"kind": "Secret", "metadata": {"name": "webapp-db"}, "stringData": {"username": "web", "password": "a'b"}}
    objects = [{"apiVersion": "v1", **secret}]
    for file in ("database", "deployment", "service"):
        objects += yaml.safe_load_all((EXAMPLE / f"{file}.yaml").read_text())
    try:
        for manifest in objects:
            kube.create(resources[manifest["kind"]], manifest)
        wait_for(
            lambda: kube.get("pods", "webapp-database")["status"]["phase"] == "Succeeded", "the database setup pod"
        )
        wait_for(
            lambda: kube.get("deployments", "webapp")["status"].get("readyReplicas") == 2, "the application to be ready"
        )
        # The readiness probe does not use the database, and the drill refuses an application that is still logging in.
        for pod in kube.all("pods", labels="app.kubernetes.io/name=webapp"):
            wait_for(partial(serves_a_visit, pod["status"]["podIP"]), "the application to serve a visit")
        yield "http://webapp/"
    finally:
        for manifest in objects:
            if kube.find(resources[manifest["kind"]], manifest["metadata"]["name"]):
                kube.delete(resources[manifest["kind"]], manifest["metadata"]["name"])
        wait_for(lambda: not kube.all("pods", labels="app.kubernetes.io/name=webapp"), "the pods to terminate")


def test_crash_drill_measures_client_downtime_and_loses_no_write(
    platform: Platform, cluster: str, application: str, changes: Changes
) -> None:
    before = topology(platform, cluster).primary
    assert before is not None
    # After an earlier test has stopped a primary, the label of its successor can be a minute late.
    wait_for(lambda: changes.primaries() == [before.pod], "the operator to label the primary")
    since = len(changes.lines)
    done = platform.run(
        "failover-drill",
        cluster=cluster,
        fault="crash",
        steady_seconds=1,
        settle_seconds=1,
        max_write_downtime_seconds=120,
        app_url=application,
    )
    assert done.phase == "Succeeded", platform.logs(done)
    assert set(done.outputs) >= OUTPUTS
    assert done.outputs["verdict"] == "PASS" and done.outputs["lost-writes"] == "0"
    after = topology(platform, cluster)
    assert after.is_whole and after.primary is not None
    assert done.outputs["new-primary"] == after.primary.pod != before.pod

    report = json.loads(platform.tiphys("report", done.name, "--json").stdout)
    times = {event["key"]: event["seconds"] for event in report["timeline"]}
    assert all(at is not None for at in times.values()), times
    # A killed member cannot announce that it is leaving, so the group first sees it as unreachable after 5 s.
    assert times["landed"] < times["unreachable"] < min(times["left"], times["elected"])
    # The expulsion and the election can be observed in either order, because they are seen on different members.
    assert times["left"] < times["whole"]
    assert times["elected"] <= times["routed"] <= times["first-write"] < times["whole"]
    numbers = report["numbers"]
    assert numbers["write_downtime_seconds"] == float(done.outputs["write-downtime-seconds"])
    assert times["unreachable"] - times["landed"] < numbers["write_downtime_seconds"] < times["whole"]
    assert numbers["read_downtime_seconds"] < numbers["write_downtime_seconds"], "the secondaries stay readable"
    # The application must be down during the write outage, because each of its requests writes.
    application = report["application"]
    assert application["downtime_seconds"] == float(done.outputs["app-downtime-seconds"])
    # Do not compare with the election, because the application may reach the new primary before the drill sees it.
    assert any(outage["start"] < times["unreachable"] < outage["end"] for outage in application["outages"])
    assert application["spans"]["before"]["failed"] == 0 < application["failed"] + application["unanswered"]
    assert len(report["copies"]) == 3 and len({copy["rows"] for copy in report["copies"]}) == 1
    assert report["copies"][0]["rows"] >= numbers["acknowledged_writes"] > 100
    changes.assert_matches("crash", since, before.pod)


@pytest.mark.soak
def test_restart_container_drill_keeps_the_pod(platform: Platform, cluster: str) -> None:
    before = topology(platform, cluster).primary
    assert before is not None
    pod = platform.kube.get("pods", before.pod)
    done = platform.succeeds(
        "failover-drill", cluster=cluster, fault="restart-container", steady_seconds=1, max_write_downtime_seconds=120
    )
    assert done.outputs["lost-writes"] == "0" and done.outputs["new-primary"] != before.pod
    after = platform.kube.get("pods", before.pod)
    assert after["metadata"]["uid"] == pod["metadata"]["uid"], "the pod was replaced"
    assert restarts(after) == restarts(pod) + 1
    report = json.loads(platform.tiphys("report", done.name, "--json").stdout)
    times = {event["key"]: event["seconds"] for event in report["timeline"]}
    # A server that shuts down cleanly leaves the group, so it never becomes UNREACHABLE.
    assert times["unreachable"] is None and times["left"] is not None


def restarts(pod: dict[str, Any]) -> int:
    """Return the restart count of the mysql container."""
    return next(int(c["restartCount"]) for c in pod["status"]["containerStatuses"] if c["name"] == "mysql")


@pytest.mark.soak
def test_exceeded_downtime_limit_fails_the_run_and_produces_a_report(platform: Platform, cluster: str) -> None:
    done = platform.run(
        "failover-drill", cluster=cluster, fault="switchover", steady_seconds=1, max_write_downtime_seconds=0
    )
    assert done.phase == "Failed"
    assert done.outputs["verdict"] == "FAIL" and set(done.outputs) >= OUTPUTS
    assert float(done.outputs["write-downtime-seconds"]) > 0
    assert step_phases(done.workflow)["drill-report"] == "Failed"
    codes = [n.get("outputs", {}).get("exitCode") for n in done.workflow["status"]["nodes"].values()]
    assert "20" in codes
    report = json.loads(platform.tiphys("report", done.name, "--json").stdout)
    assert report["verdict"] == "FAIL" and report["numbers"]["lost_writes"] == 0


@pytest.mark.soak
def test_drill_is_refused_without_the_drills_label(platform: Platform, cluster: str) -> None:
    before = topology(platform, cluster).primary
    platform.kube.label("innodbclusters", cluster, {"tiphys.dev/drills": None})
    try:
        done = platform.run("failover-drill", cluster=cluster, fault="crash")
    finally:
        platform.kube.label("innodbclusters", cluster, {"tiphys.dev/drills": "allowed"})
    assert done.phase == "Failed" and step_phases(done.workflow)["drill-preflight"] == "Failed"
    assert "does not allow drills" in platform.logs(done)
    assert "drill-measure" not in step_phases(done.workflow)
    assert topology(platform, cluster).primary == before


@pytest.mark.soak
def test_production_drill_fails_if_approval_is_denied(platform: Platform, cluster: str) -> None:
    before = topology(platform, cluster).primary
    platform.kube.label("innodbclusters", cluster, {"tiphys.dev/environment": "production"})
    try:
        name = platform.submit("failover-drill", cluster=cluster, fault="switchover")

        def is_suspended() -> bool:
            found = platform.kube.get("workflows", name).get("status", {}).get("nodes", {}).values()
            return any(node["type"] == "Suspend" and node["phase"] == "Running" for node in found)

        wait_for(is_suspended, "the approval step")
        assert lock_of(platform, cluster) is None
        resumed = platform.tiphys("resume", name, "-p", "approve=NO")
        assert resumed.returncode == 0, resumed.stderr
        wait_for(lambda: phase(platform, name) in ("Failed", "Succeeded"), "the run to finish")
    finally:
        platform.kube.label("innodbclusters", cluster, {"tiphys.dev/environment": "test"})
    assert phase(platform, name) == "Failed"
    assert topology(platform, cluster).primary == before


@pytest.mark.soak
def test_stopped_drill_writes_a_report_and_releases_the_lock(platform: Platform, cluster: str) -> None:
    name = platform.submit("failover-drill", cluster=cluster, fault="switchover", steady_seconds=1, settle_seconds=120)
    wait_for(lambda: " fault-took-effect " in platform.tiphys("logs", name).stdout, "the fault to take effect")
    assert platform.tiphys("stop", name).returncode == 0
    wait_for(lambda: phase(platform, name) in ("Failed", "Succeeded"), "the run to finish")
    assert lock_of(platform, cluster) is None and not ledgers(platform, cluster)
    report = json.loads(platform.tiphys("report", name, "--json").stdout)
    assert report["verdict"] == "ABORTED" and report["numbers"]["lost_writes"] is None
    assert step_phases(platform.kube.get("workflows", name))["drill-late-report"] == "Succeeded"


@pytest.mark.soak
def test_kill_switch_aborts_a_running_drill_and_blocks_new_ones(platform: Platform, cluster: str) -> None:
    name = platform.submit("failover-drill", cluster=cluster, fault="switchover", steady_seconds=1, settle_seconds=120)
    wait_for(lambda: lock_of(platform, cluster), "the cluster lock")
    wait_for(lambda: " fault-took-effect " in platform.tiphys("logs", name).stdout, "the fault to take effect")
    platform.kube.patch("configmaps", "tiphys-settings", {"data": {"drills": "off"}})
    try:
        wait_for(lambda: phase(platform, name) in ("Failed", "Succeeded"), "the run to finish")
        refused = platform.run("failover-drill", cluster=cluster, fault="switchover")
        assert refused.phase == "Failed" and "kill switch" in platform.logs(refused)
    finally:
        platform.kube.patch("configmaps", "tiphys-settings", {"data": {"drills": "on"}})
    report = json.loads(platform.tiphys("report", name, "--json").stdout)
    assert report["verdict"] == "ABORTED" and "kill switch" in " ".join(report["reasons"])


@pytest.mark.soak
def test_reap_cleans_up_after_a_terminated_drill(platform: Platform, cluster: str) -> None:
    name = platform.submit("failover-drill", cluster=cluster, fault="switchover", steady_seconds=1, settle_seconds=120)
    wait_for(lambda: " fault-took-effect " in platform.tiphys("logs", name).stdout, "the fault to take effect")
    found = lock_of(platform, cluster)
    assert found is not None and found.workflow == name and found.previous_state["primary"]
    assert platform.tiphys("terminate", name).returncode == 0
    wait_for(lambda: phase(platform, name) in ("Failed", "Error"), "the run to finish")
    assert "drill-undo" not in step_phases(platform.kube.get("workflows", name)), "Terminate skips exit handlers"
    wait_for(lambda: not running_pods(platform, name), "the pods to terminate")
    assert lock_of(platform, cluster) is not None and ledgers(platform, cluster) != []
    platform.run_schedule("reap")


@pytest.mark.soak
def test_row_missing_on_a_secondary_is_reported_as_divergence_and_kept(platform: Platform, cluster: str) -> None:
    name = platform.submit("failover-drill", cluster=cluster, fault="switchover", steady_seconds=1, settle_seconds=20)
    wait_for(lambda: " fault-took-effect " in platform.tiphys("logs", name).stdout, "the fault to take effect")
    secondary = topology(platform, cluster).secondaries[0]
    credentials = root_credentials(platform.kube, platform.kube.cluster(cluster))
    with session(secondary.address, SERVER_PORT, credentials) as connection:
        query(connection, "SET GLOBAL super_read_only = OFF, SESSION sql_log_bin = 0")
        query(connection, "DELETE FROM tiphys.ledger LIMIT 1")
        query(connection, "SET GLOBAL super_read_only = ON")
    try:
        assert platform.ended(name).phase == "Failed"
        report = json.loads(platform.tiphys("report", name, "--json").stdout)
        assert report["verdict"] == "FAIL" and report["sentence"].startswith("The members have diverged")
        assert [write["missing_on"] for write in report["diverged"]] == [[secondary.pod]]
        platform.run_schedule("reap")
        for template, expected in (("check-cluster", "Failed"), ("backup", "Succeeded")):
            done = platform.run(template, cluster=cluster)
            assert done.phase == expected and f"different test rows of run {name}" in platform.logs(done)
        platform.succeeds("backup", cluster=cluster, allow_diverged="true", server=secondary.pod)
        assert topology(platform, cluster).is_whole
    finally:
        with session(topology(platform, cluster).primary.address, SERVER_PORT, credentials) as connection:
            query(connection, "DROP SCHEMA tiphys")


@pytest.mark.soak
def test_frozen_primary_is_replaced_and_rejoins_without_a_restart(platform: Platform, cluster: str) -> None:
    before = topology(platform, cluster).primary
    assert before is not None
    started = restarts(platform.kube.get("pods", before.pod))
    done = platform.succeeds(
        "failover-drill", cluster=cluster, fault="freeze", steady_seconds=1, max_write_downtime_seconds=120
    )
    assert done.outputs["lost-writes"] == "0" and done.outputs["new-primary"] != before.pod
    report = json.loads(platform.tiphys("report", done.name, "--json").stdout)
    times = {event["key"]: event["seconds"] for event in report["timeline"]}
    assert times["landed"] < times["unreachable"] < times["first-write"]
    assert times["released"] < times["whole"], "a member cannot rejoin while it is frozen"
    assert restarts(platform.kube.get("pods", before.pod)) == started, "the server was restarted"


@pytest.mark.soak
def test_router_kill_drill_loses_no_write_and_keeps_the_primary(platform: Platform, cluster: str) -> None:
    before = topology(platform, cluster).primary
    done = platform.succeeds("failover-drill", cluster=cluster, fault="router-kill", steady_seconds=1)
    assert done.outputs["verdict"] == "PASS" and done.outputs["lost-writes"] == "0"
    assert topology(platform, cluster).primary == before
    report = json.loads(platform.tiphys("report", done.name, "--json").stdout)
    times = {event["key"]: event["seconds"] for event in report["timeline"]}
    # Do not require a sample in which the Router is down, because it may restart between two samples.
    assert times["landed"] <= times["router-back"] and times["elected"] is None
    assert any(
        router in report["plan"] for router in (pod["metadata"]["name"] for pod in platform.kube.routers(cluster))
    )


@pytest.mark.soak
def test_quorum_loss_is_repaired_without_losing_writes(platform: Platform, cluster: str) -> None:
    before = topology(platform, cluster).primary
    assert before is not None
    done = platform.succeeds(
        "failover-drill",
        cluster=cluster,
        fault="quorum-loss",
        allow_outage="true",
        steady_seconds=1,
        max_write_downtime_seconds=300,
        timeout_seconds=600,
    )
    assert done.outputs["lost-writes"] == "0"
    assert done.outputs["new-primary"] == before.pod, "the surviving member must remain the primary"
    report = json.loads(platform.tiphys("report", done.name, "--json").stdout)
    times = {event["key"]: event["seconds"] for event in report["timeline"]}
    assert times["landed"] < times["no-quorum"] < times["elected"] <= times["first-write"] < times["whole"]
    others = {pod["metadata"]["name"] for pod in platform.kube.servers(cluster)} - {before.pod}
    assert all(pod in report["plan"] for pod in others)
    assert report["measuring"]["fault_ended"] and not report["measuring"]["still_acting"]


@pytest.mark.soak
def test_reap_resumes_a_server_frozen_by_a_killed_drill(platform: Platform, cluster: str) -> None:
    name = platform.submit("failover-drill", cluster=cluster, fault="freeze", steady_seconds=1, hold_seconds=120)
    wait_for(lambda: " fault-took-effect " in platform.tiphys("logs", name).stdout, "the fault to take effect")
    found = lock_of(platform, cluster)
    assert found is not None
    server = int(found.previous_state["process"]["pid"])
    assert process_state(server) == "T"
    drill = drill_process(platform, name)
    # Send SIGSTOP first, so that the drill cannot handle SIGTERM and undo the fault itself.
    os.kill(drill, signal.SIGSTOP)
    assert platform.tiphys("terminate", name).returncode == 0
    os.kill(drill, signal.SIGKILL)
    wait_for(lambda: phase(platform, name) in ("Failed", "Error"), "the run to finish")
    wait_for(lambda: not running_pods(platform, name), "the pods to terminate")
    assert process_state(server) == "T" and lock_of(platform, cluster) is not None
    platform.run_schedule("reap")
    assert process_state(server) not in ("T", "")
    assert lock_of(platform, cluster) is None
    wait_until_healthy(platform, cluster)
    # Run `reap` again. Its first run found no primary, so it could not drop the schema with the drill's test writes.
    platform.run_schedule("reap")


def drill_process(platform: Platform, name: str) -> int:
    """Return the PID of the step that injects the fault and measures."""
    pods = platform.kube.all("pods", f"workflows.argoproj.io/workflow={name}")
    (pod,) = (pod for pod in pods if pod["status"].get("phase") == "Running")
    return int((platform.home / "pods" / pod["metadata"]["uid"] / "main.pid").read_text())


def process_state(pid: int) -> str:
    """Return a process's state letter from /proc, or an empty string if it does not exist."""
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2][:1]
    except OSError:
        return ""
