"""Interferes with deletions, and checks that no acknowledged row is lost and that no consent outlives its cluster."""

import os
import signal
from contextlib import contextmanager, suppress
from pathlib import Path

import mysql.connector
import pytest

from steps.clients.kube.pods import name_of
from steps.clients.mysql.connection import SERVER_PORT, query, session
from steps.cluster.model.credentials import root_credentials
from steps.core.errors import StepError
from tests.help.mysql.login import login_as
from tests.help.scenarios.cluster_health import topology
from tests.help.scenarios.platform_run import UNSYNCED, wait_for
from tests.help.scenarios.run_steps import step_of
from tests.help.waiting import eventually
from tests.scenarios.conformance.conformance_cluster import Subject
from tiphys.clients.s3 import bucket_of
from tiphys.local.mysql.packages import find

CLAIMS = "persistentvolumeclaims"
SMALL = {"servers": 1, "routers": 0, "join_guard": "off"}
PAST = {"tiphys.dev/expires": "2020-01-01T00:00:00+00:00"}


@pytest.fixture
def deploy(platform):
    """Deploy a cluster with the row 1 in sales.orders."""
    cluster = Subject(platform, None, "gone")

    def deploy(**parameters):
        platform.succeeds("deploy-cluster", cluster=cluster.name, mycnf=UNSYNCED, **SMALL | parameters)
        sql(cluster, "CREATE SCHEMA sales", "CREATE TABLE sales.orders (id INT PRIMARY KEY)", insert(1))
        return cluster

    yield deploy
    cluster.delete()


def insert(number):
    return f"INSERT INTO sales.orders VALUES ({number})"


def sql(cluster, *statements):
    root = root_credentials(cluster.kube, cluster.kube.cluster(cluster.name))
    with session(topology(cluster.platform, cluster.name).primary.address, SERVER_PORT, root) as connection:
        return [query(connection, statement) for statement in statements][-1]


def is_accepted(cluster, number):
    with suppress(StepError, mysql.connector.Error, AttributeError):  # There may be no primary yet.
        sql(cluster, insert(number))
        return True
    return False


def claims(cluster):
    return [name_of(claim) for claim in cluster.kube.all(CLAIMS, f"mysql.oracle.com/cluster={cluster.name}")]


def start_deletion(cluster, **parameters):
    return cluster.platform.submit("delete-cluster", cluster=cluster.name, dry_run=False, **parameters)


@contextmanager
def paused_at(platform, run, step):
    """Stop a step's process while it is still starting."""

    def process():
        with suppress(OSError):
            pid = step_of(platform, run)
            return pid and step.encode() in Path(f"/proc/{pid}/cmdline").read_bytes().split(b"\0") and pid

    pid = eventually(process, f"the step {step}", 300, interval=0.02)
    os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        with suppress(ProcessLookupError):
            os.kill(pid, signal.SIGCONT)


@contextmanager
def slow_shutdown(cluster):
    """Keep the first pod with a finalizer, as the shutdown of a large server would."""
    pod = f"{cluster.name}-0"
    finalizers = cluster.kube.get("pods", pod)["metadata"].get("finalizers", [])
    cluster.kube.patch("pods", pod, {"metadata": {"finalizers": [*finalizers, "example.invalid/slow"]}})
    yield lambda: wait_for(lambda: cluster.kube.get("pods", pod)["metadata"].get("deletionTimestamp"), "the deletion")
    cluster.kube.patch("pods", pod, {"metadata": {"finalizers": None}})
    wait_for(lambda: not cluster.kube.find_cluster(cluster.name), "the end of the InnoDBCluster")


def end(platform, run, how):
    platform.kube.patch("workflows", run, {"spec": {"shutdown": how}})
    return platform.ended(run)


def reap(platform):
    """Run reap, and wait for the deletions that it starts."""
    platform.run_schedule("reap")
    for run in platform.kube.all("workflows", "tiphys.dev/trigger=expiry"):
        platform.ended(name_of(run))


@pytest.mark.slow
def test_write_after_the_last_backup_stops_the_deletion(platform, deploy):
    cluster = deploy()
    run = start_deletion(cluster)
    with paused_at(platform, run, "delete-cluster"):
        assert not is_accepted(cluster, 2)
        sql(cluster, "SET GLOBAL read_only = OFF", insert(3), "SET GLOBAL super_read_only = ON")
    refused = platform.ended(run)
    assert refused.phase == "Failed" and "lacks 1 transaction" in refused.outputs["summary"], platform.logs(refused)
    assert is_accepted(cluster, 4)
    assert sql(cluster, "TABLE sales.orders") == [(1,), (3,), (4,)]


@pytest.mark.variation
def test_application_that_connects_only_to_write_stops_the_deletion(platform, deploy):
    cluster = deploy()
    sql(cluster, "CREATE USER app IDENTIFIED BY 'password'", "GRANT ALL ON sales.* TO app")
    address = topology(platform, cluster.name).primary.address
    run = start_deletion(cluster)
    with (
        paused_at(platform, run, "backup"),
        pytest.raises(StepError, match="read-only"),
        session(address, SERVER_PORT, login_as("app", "password")) as connection,
    ):
        query(connection, insert(2))
    refused = platform.ended(run)
    assert "during its last backup (app): stop its clients" in " ".join(refused.outputs["summary"].split())
    assert refused.phase == "Failed" and is_accepted(cluster, 3)


@pytest.mark.slow
def test_scheduled_event_is_not_an_application(platform, deploy):
    """The join guard installs such an event on every cluster of several servers."""
    cluster = deploy()
    sql(cluster, "CREATE EVENT sales.tick ON SCHEDULE EVERY 1 SECOND DO DO 1")
    done = platform.ended(start_deletion(cluster))
    assert done.phase == "Succeeded" and not claims(cluster), platform.logs(done)


@pytest.mark.variation
def test_restarted_server_stops_the_deletion(platform, deploy):
    cluster = deploy()
    run = start_deletion(cluster)
    with paused_at(platform, run, "delete-cluster"):
        sql(cluster, "SHUTDOWN")
        wait_for(lambda: is_accepted(cluster, 2), "a write after the restart")
    assert platform.ended(run).phase == "Failed"
    assert sql(cluster, "TABLE sales.orders") == [(1,), (2,)]


@pytest.mark.variation
@pytest.mark.parametrize("how", ["Stop", "Terminate"])
def test_ended_run_makes_the_cluster_writable_again(platform, deploy, how):
    cluster = deploy()
    run = start_deletion(cluster)
    with paused_at(platform, run, "backup"):
        assert not is_accepted(cluster, 2)
        platform.kube.patch("workflows", run, {"spec": {"shutdown": how}})
    platform.ended(run)
    if how == "Terminate":  # That skips the exit handler.
        reap(platform)
    assert is_accepted(cluster, 3)
    assert not cluster.lock()


@pytest.mark.variation
def test_last_backup_of_three_servers_has_every_acknowledged_row(platform, deploy):
    cluster = deploy(servers=3, routers=1)
    platform.succeeds("create-database", cluster=cluster.name, database="sales")
    platform.succeeds("switch-primary", cluster=cluster.name, to=f"{cluster.name}-2")  # This pod stops first.
    root = root_credentials(cluster.kube, cluster.kube.cluster(cluster.name))
    addresses = [member.address for member in topology(platform, cluster.name).members]
    run = start_deletion(cluster, accept="applications")
    acknowledged = [1]
    numbers = iter(range(2, 1_000_000))

    def write_anywhere():
        for address in addresses:
            with suppress(StepError, mysql.connector.Error), session(address, SERVER_PORT, root, timeout=1) as server:
                query(server, insert(number := next(numbers)))
                acknowledged.append(number)
        return platform.kube.get("workflows", run)["status"].get("finishedAt")

    eventually(write_anywhere, "the end of the deletion", 600, interval=0.05)
    done = platform.ended(run)
    assert done.phase == "Succeeded" and "3 volumes and 2 Secrets" in done.outputs["summary"], platform.logs(done)
    platform.succeeds("restore", cluster=cluster.name, create=True, backup=done.outputs["backup"], **SMALL)
    assert len(acknowledged) > 1
    assert set(acknowledged) <= {number for (number,) in sql(cluster, "TABLE sales.orders")}


@pytest.mark.variation
def test_stopped_deletion_does_not_strike_later(platform, deploy):
    cluster = deploy(ttl="1h")
    with slow_shutdown(cluster) as wait_for_deletion:
        run = start_deletion(cluster)
        wait_for_deletion()
        end(platform, run, "Stop")
    reap(platform)
    platform.succeeds("deploy-cluster", cluster=cluster.name, version=find().version, **SMALL)
    assert is_accepted(cluster, 2)
    platform.kube.delete("innodbclusters", cluster.name)
    wait_for(lambda: not platform.kube.find_cluster(cluster.name), "the end of the InnoDBCluster")
    reap(platform)
    assert platform.run("delete-cluster", cluster=cluster.name, dry_run=False).phase == "Failed"
    assert claims(cluster)


@pytest.mark.variation
def test_terminated_deletion_is_finished_while_its_backup_exists(platform, deploy):
    cluster = deploy()
    with slow_shutdown(cluster) as wait_for_deletion:
        run = start_deletion(cluster)
        wait_for_deletion()
        backup = end(platform, run, "Terminate").outputs["backup"]
    with bucket_of(platform.api) as bucket:
        key = next(key for key in bucket.keys(f"backups/{backup}/") if key.endswith(".zst"))
        content = bucket.get(key)
        bucket.delete(key)
        refused = platform.run("delete-cluster", cluster=cluster.name, dry_run=False)
        assert refused.phase == "Failed" and claims(cluster), platform.logs(refused)
        bucket.put(key, content)
    assert backup in platform.succeeds("delete-cluster", cluster=cluster.name, dry_run=False).outputs["summary"]
    assert not claims(cluster) and not platform.kube.find("secrets", f"{cluster.name}-root")
    reap(platform)
    assert not cluster.lock()


@pytest.mark.variation
def test_former_production_cluster_never_expires(platform, deploy):
    cluster = deploy(ttl="1h")
    platform.kube.label("innodbclusters", cluster.name, {"tiphys.dev/protected": "on"})
    platform.kube.annotate("innodbclusters", cluster.name, PAST)
    reap(platform)
    platform.kube.label("innodbclusters", cluster.name, {"tiphys.dev/protected": None})
    reap(platform)
    assert sql(cluster, "TABLE sales.orders") == [(1,)]


@pytest.mark.variation
def test_postponing_never_creates_a_cluster(platform, deploy):
    cluster = deploy(ttl="1h")
    platform.kube.annotate("innodbclusters", cluster.name, PAST)
    platform.succeeds("postpone-expiry", cluster=cluster.name, ttl="8h")
    reap(platform)
    assert is_accepted(cluster, 2)

    platform.kube.annotate("innodbclusters", cluster.name, PAST)
    with slow_shutdown(cluster) as wait_for_deletion:
        platform.run_schedule("reap")
        wait_for_deletion()
        waiting = platform.submit("deploy-cluster", cluster=cluster.name, ttl="8h", **SMALL)
    late = [platform.ended(waiting)]
    late += [platform.run(runbook, cluster=cluster.name, ttl="8h") for runbook in ("postpone-expiry", "deploy-cluster")]
    assert [(run.phase, "expired" in run.outputs["summary"]) for run in late] == [("Failed", True)] * 3
    assert not platform.kube.find_cluster(cluster.name)
    assert platform.follow(late[0].next[0]).outputs["change"] == "created"
