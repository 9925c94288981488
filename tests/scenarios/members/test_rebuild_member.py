"""Tests of rebuild-member on the local platform, with real servers and the advice that leads to it."""

import os
import signal
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

import pytest

from steps.clients.mysql.connection import ROUTER_RW_PORT, SERVER_PORT, query, session
from steps.cluster.model.credentials import root_credentials
from steps.core.errors import Temporary
from steps.drills.faults.drain.eviction import WORKFLOW_LABEL
from tests.help.scenarios.cluster_health import lock_of, topology, wait_until_healthy
from tests.help.scenarios.operator_changes import Changes
from tests.help.scenarios.platform_run import Finished, Platform, wait_for

pytestmark = [pytest.mark.soak, pytest.mark.timeout(1800)]
ERRANT = "aaaaaaaa-aaaa-aaaa-aaaa-aaaaaaaaaaaa:1"
SKIPPED = "bbbbbbbb-bbbb-bbbb-bbbb-bbbbbbbbbbbb:1"
TABLE_SQL = "SELECT 1 FROM information_schema.tables WHERE table_schema = 'rebuilt'"


def sql(platform: Platform, cluster: str, pod: str, *statements: str) -> list[tuple[Any, ...]]:
    credentials = root_credentials(platform.kube, platform.kube.cluster(cluster))
    with session(platform.kube.get("pods", pod)["status"]["podIP"], SERVER_PORT, credentials) as connection:
        return [query(connection, statement) for statement in statements][-1]


def claims(platform: Platform) -> dict[str, str]:
    return {item["metadata"]["name"]: item["metadata"]["uid"] for item in platform.kube.all("persistentvolumeclaims")}


def replaced(platform: Platform, before: dict[str, str]) -> list[str]:
    return [name for name, uid in claims(platform).items() if before.get(name) != uid]


def roles(platform: Platform, cluster: str) -> tuple[str, str]:
    """Return the pods of the primary and of one secondary."""
    group = wait_until_healthy(platform, cluster)
    assert group.primary is not None
    return group.primary.pod, group.secondaries[-1].pod


@contextmanager
def writes(platform: Platform, cluster: str) -> Iterator[list[int]]:
    """Insert rows through a Router for the duration of the block, and yield the acknowledged IDs."""
    credentials = root_credentials(platform.kube, platform.kube.cluster(cluster))
    address, stop = platform.kube.service_address(cluster), threading.Event()
    acknowledged: list[int] = []

    def write() -> None:
        while not stop.is_set():
            with suppress(Temporary), session(address, ROUTER_RW_PORT, credentials) as connection:
                while not stop.wait(0.1):
                    query(connection, "INSERT INTO rebuilt.t VALUES ()")
                    acknowledged.append(query(connection, "SELECT LAST_INSERT_ID()")[0][0])

    thread = threading.Thread(target=write)
    thread.start()
    try:
        wait_for(lambda: acknowledged, "the first write")
        yield acknowledged
    finally:
        stop.set()
        thread.join()


def kill_step(platform: Platform, run: str) -> None:
    """Delete a run's active pod without a grace period, to simulate a node failure."""
    (pod,) = platform.kube.all("pods", f"{WORKFLOW_LABEL}={run}", "status.phase=Running")
    platform.kube.delete("pods", pod["metadata"]["name"], grace_seconds=0)


def follow_all(platform: Platform, run: Finished) -> list[Finished]:
    """Follow the first entry of each `next` until it is empty."""
    runs: list[Finished] = []
    while run.next:
        assert len(runs) < 4, run.next
        run = platform.follow(run.next[0])
        assert run.phase == "Succeeded", platform.logs(run)
        runs.append(run)
    return runs


@pytest.fixture
def table(platform: Platform, demo: str) -> Iterator[None]:
    create = "CREATE TABLE rebuilt.t (id INT AUTO_INCREMENT PRIMARY KEY)"
    sql(platform, demo, roles(platform, demo)[0], "CREATE SCHEMA rebuilt", create)
    yield
    sql(platform, demo, roles(platform, demo)[0], "DROP SCHEMA rebuilt")


def test_secondary_is_rebuilt_under_writes_after_approval_although_the_step_is_killed(
    platform: Platform, demo: str, changes: Changes, table: None
) -> None:
    primary, pod = roles(platform, demo)
    before, since = claims(platform), len(changes.lines)
    old_uuid = topology(platform, demo).views[pod].own_id
    refused = platform.run("rebuild-member", cluster=demo, member=primary)
    assert refused.phase == "Failed" and f"{primary} is the primary" in refused.outputs["plan"]

    platform.kube.label("innodbclusters", demo, {"tiphys.dev/environment": "production"})
    try:
        with writes(platform, demo) as acknowledged:
            run = platform.submit("rebuild-member", cluster=demo, member=pod[-1])

            def is_suspended() -> bool:
                nodes = (platform.kube.get("workflows", run).get("status") or {}).get("nodes") or {}
                return any(node["type"] == "Suspend" for node in nodes.values())

            wait_for(is_suspended, "the approval form")
            assert replaced(platform, before) == [] and lock_of(platform, demo) is None
            assert platform.tiphys("resume", run, "-p", "approve=YES").returncode == 0
            wait_for(lambda: replaced(platform, before), "the new claim")
            new = claims(platform)
            kill_step(platform, run)
            done = platform.ended(run, 600)
    finally:
        platform.kube.label("innodbclusters", demo, {"tiphys.dev/environment": "test"})

    assert done.phase == "Succeeded", platform.logs(done)
    print(done.outputs["plan"], done.outputs["summary"], sep="\n")
    assert "run-resumed" in platform.logs(done)
    assert replaced(platform, before) == [f"datadir-{pod}"] and claims(platform) == new
    group = topology(platform, demo)
    assert group.is_whole and done.outputs["server-uuid"] == group.views[pod].own_id != old_uuid
    registered = sql(platform, demo, primary, "SELECT mysql_server_uuid FROM mysql_innodb_cluster_metadata.instances")
    assert {row[0] for row in registered} == {member.id for member in group.members}
    ids = "SELECT id FROM rebuilt.t"
    wait_for(lambda: {row[0] for row in sql(platform, demo, pod, ids)} >= set(acknowledged), "every write")
    assert lock_of(platform, demo) is None
    changes.assert_matches("rebuild", since, pod)


def test_errant_transaction_is_refused_then_discarded_by_a_clone(platform: Platform, demo: str, table: None) -> None:
    primary, pod = roles(platform, demo)
    sql(platform, demo, primary, "INSERT INTO rebuilt.t VALUES (1)")
    wait_for(lambda: sql(platform, demo, pod, "SHOW SCHEMAS LIKE 'rebuilt'"), "the schema")
    errant = ("SET GLOBAL super_read_only = OFF", f"SET gtid_next = '{ERRANT}'", "CREATE SCHEMA errant")
    sql(platform, demo, pod, "STOP GROUP_REPLICATION", *errant)
    before = claims(platform)

    refused = platform.run("rebuild-member", cluster=demo, member=pod)
    assert refused.phase == "Failed" and refused.outputs["errant-gtids"] == ERRANT
    assert ERRANT in refused.outputs["plan"] and replaced(platform, before) == []

    _, done = follow_all(platform, refused)
    print(refused.outputs["plan"], done.outputs["plan"], done.outputs["summary"], sep="\n")
    assert ERRANT in done.outputs["summary"] and topology(platform, demo).is_whole
    assert sql(platform, demo, pod, "SELECT state FROM performance_schema.clone_status") == [("Completed",)]
    assert sql(platform, demo, pod, "SHOW SCHEMAS LIKE 'errant'") == []
    assert sql(platform, demo, pod, "SELECT id FROM rebuilt.t") == [(1,)]


def test_hung_member_is_rebuilt_if_accepted(platform: Platform, demo: str, changes: Changes) -> None:
    _, pod = roles(platform, demo)
    before, since = claims(platform), len(changes.lines)
    pid = int(Path(sql(platform, demo, pod, "SELECT @@pid_file")[0][0]).read_text())
    assert pid in platform.leftovers(), "the server belongs to this platform"
    os.kill(pid, signal.SIGSTOP)
    done = platform.succeeds("rebuild-member", cluster=demo, member=pod, accept="unreachable")
    print(done.outputs["plan"], done.outputs["summary"], sep="\n")
    assert "does not respond" in done.outputs["summary"]
    assert replaced(platform, before) == [f"datadir-{pod}"] and topology(platform, demo).is_whole
    changes.assert_matches("rebuild-hung", since, pod)


@pytest.mark.parametrize("on_primary", [False, True])
def test_advice_of_a_comparison_keeps_the_unlogged_rows_of_the_primary(
    platform: Platform, demo: str, table: None, on_primary: bool
) -> None:
    primary, secondary = roles(platform, demo)
    pods = sorted(topology(platform, demo).views)

    def unlogged(pod: str, *statements: str) -> None:
        wait_for(lambda: sql(platform, demo, pod, TABLE_SQL), "the table")
        read_only = f"SET GLOBAL super_read_only = {int(pod != primary)}"
        sql(platform, demo, pod, "SET GLOBAL super_read_only = 0", "SET sql_log_bin = 0", *statements, read_only)

    for pod in pods:
        unlogged(pod, "INSERT INTO rebuilt.t VALUES (1), (2)")
    sql(platform, demo, primary, "DELETE FROM rebuilt.t WHERE id = 2")  # A replay of the binary log fails here.
    changes = ("INSERT INTO rebuilt.t VALUES (3)", "CREATE TABLE rebuilt.u (id INT PRIMARY KEY)")
    unlogged(primary if on_primary else secondary, *changes)

    assert len(follow_all(platform, platform.run("compare-members", cluster=demo))) == (4 if on_primary else 2)
    assert [sql(platform, demo, pod, "TABLE rebuilt.t") for pod in pods] == [[(1,), (3,)] if on_primary else [(1,)]] * 3
    assert platform.succeeds("compare-members", cluster=demo).next == []


def test_two_diverged_secondaries_are_rebuilt_in_turn(platform: Platform, demo: str, table: None) -> None:
    primary, _ = roles(platform, demo)
    pods = [member.pod for member in topology(platform, demo).secondaries]
    for pod in pods:  # The errant GTID keeps the operator from rejoining the member.
        sql(platform, demo, pod, "STOP GROUP_REPLICATION", f"SET gtid_next = '{SKIPPED}'", "BEGIN", "COMMIT")
    sql(platform, demo, primary, f"SET gtid_next = '{SKIPPED}'", "INSERT INTO rebuilt.t VALUES (1)")
    wait_until_healthy(platform, demo)
    for pod in pods:
        platform.succeeds("rebuild-member", cluster=demo, member=pod, accept="divergence")
        assert sql(platform, demo, pod, "TABLE rebuilt.t") == [(1,)]
        wait_until_healthy(platform, demo)


def test_restart_during_a_comparison_causes_no_difference(platform: Platform, demo: str, table: None) -> None:
    primary, pod = roles(platform, demo)
    sql(platform, demo, primary, f"INSERT INTO rebuilt.t VALUES {', '.join(['()'] * 3000)}")
    readers = (
        "SELECT 1 FROM performance_schema.metadata_locks WHERE object_type = 'BACKUP LOCK' AND lock_type = 'SHARED'"
    )
    with writes(platform, demo):
        run = platform.submit("compare-members", cluster=demo, include="rebuilt", rate_limit=0.001)
        wait_for(lambda: sql(platform, demo, pod, readers), "the read views")
        platform.kube.delete("pods", pod)
        done = platform.ended(run, 600)
    assert "comparison-interrupted" in platform.logs(done)
    assert done.outputs["verdict"] in ("equal", "incomplete") and not done.outputs["differences"]
