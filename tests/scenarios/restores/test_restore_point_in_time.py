"""Tests of point-in-time recovery after a table is dropped, checked against the acknowledged client writes."""

import os
import re
import signal
import time
import uuid
from contextlib import suppress
from datetime import datetime, timedelta
from pathlib import Path

import pytest

from steps.backups.scratch.cluster import scratch_name
from steps.clients.mysql.connection import query
from steps.clients.mysql.gtid import GtidSet
from steps.clients.mysql.held_gtids import executed
from steps.cluster.model.credentials import root_credentials
from steps.cluster.state.divergence import compare_members
from steps.cluster.state.restores.recovery import has_channel
from tests.help.scenarios.cluster_health import topology, wait_until_healthy
from tests.help.scenarios.platform_run import kill_server
from tests.help.scenarios.shop_writers import TABLES, Shop, connect
from tests.help.scenarios.shop_writers import shop as shop  # Imported as a pytest fixture.
from tests.help.waiting import eventually


def test_recovery_with_skip_gtid_restores_a_dropped_table(shop):
    with shop.writing():
        mistake, _ = shop.drop_orders()
    shop.wait_until_archived()
    shop.check_recovery(TABLES, servers=2, clone="always", skip_gtid=mistake)


@pytest.mark.soak
@pytest.mark.timeout(2400)
def test_recovery_by_time_gtid_and_latest_succeeds_after_two_failovers(platform, shop):
    end = time.monotonic() + 300
    platform.succeeds("load-sample-data", cluster=shop.cluster, schema="staff", rows=20_000)
    with shop.writing():
        for fault in ("crash", "restart-container"):  # The writers log in as root, so delete-pod would be refused.
            shop.wait_for_writes()
            platform.succeeds("failover-drill", cluster=shop.cluster, fault=fault, max_write_downtime_seconds=120)
            wait_until_healthy(platform, shop.cluster)
        time.sleep(max(0, end - time.monotonic()))
        mistake, dropped = shop.drop_orders()
    shop.wait_until_archived()
    before = dropped - timedelta(seconds=1)
    outputs = shop.check_recovery(TABLES, before, until=before.isoformat())
    last, following = (datetime.fromisoformat(outputs[name]) for name in ("last-committed", "next-committed"))
    assert last <= before < following
    shop.check_recovery(TABLES, servers=3, skip_gtid=mistake)
    shop.check_recovery(["payments"], until="latest")
    shop.commit("DROP SCHEMA staff")


@pytest.mark.soak
def test_archive_gap_is_reported_before_a_cluster_is_created(platform, shop):
    backup = platform.succeeds("backup", cluster=shop.cluster).outputs["backup"]
    shop.wait_until_archived()
    shop.archive("off")
    with connect(platform, shop.cluster) as connection:
        before = executed(connection)
        query(connection, f"INSERT INTO {shop.schema}.orders VALUES (-1)")
        lost = executed(connection) - before
    for member in topology(platform, shop.cluster).members:
        with connect(platform, shop.cluster, member.address) as connection:
            query(connection, "SELECT WAIT_FOR_EXECUTED_GTID_SET(%s)", [str(lost)])
            query(connection, "FLUSH BINARY LOGS")
            while len(files := query(connection, "SHOW BINARY LOGS")) > 1:
                query(connection, f"PURGE BINARY LOGS TO '{files[-1][0]}'")
    shop.archive("on")
    shop.commit(f"DROP TABLE {shop.schema}.orders")
    shop.find_statement("orders", "DROP")
    done = platform.run("restore", cluster="never", create="true", backup=backup, until="latest")
    named = re.search(rf"has a gap after backup {backup}: (\S+)", platform.logs(done))
    # The reported gap may contain more than the lost transactions, because the Router also commits transactions.
    assert done.phase == "Failed" and GtidSet.parse(named[1]).contains(lost)
    assert platform.kube.find("innodbclusters", "never") is None


@pytest.mark.soak
def test_replay_continues_after_its_primary_is_killed_and_the_member_rejoins(platform, shop):
    table, name = f"{shop.schema}.orders", f"copy-{uuid.uuid4().hex[:6]}"
    with connect(platform, shop.cluster) as connection:
        query(connection, f"INSERT INTO {table} VALUES (0)")
        for _ in range(2000):
            query(connection, f"UPDATE {table} SET id = id + 1")
    shop.wait_until_archived()
    new = {"cluster": name, "create": "true", "routers": 0, "clone": "never"}
    run = platform.submit("restore", backup="latest", from_cluster=shop.cluster, until="latest", **new)
    try:
        eventually(lambda: platform.kube.find("innodbclusters", name) and topology(platform, name).primary)
        with connect(platform, name) as connection:
            eventually(lambda: has_channel(connection) and query(connection, f"TABLE {table}"), seconds=300)
            # Block the replay with a table lock until the operator has finished setting up the cluster.
            query(connection, f"LOCK TABLE {table} READ")
            assert query(connection, f"TABLE {table}") < [(2000,)]
            wait_until_healthy(platform, name)
            kill_server(query(connection, "SELECT @@pid_file")[0][0])
        done = platform.ended(run, 600)
        assert done.phase == "Succeeded", platform.logs(done)
        for member in wait_until_healthy(platform, name).members:
            with connect(platform, name, member.address) as connection:
                assert query(connection, f"TABLE {table}") == [(2000,)] and not has_channel(connection)
        credentials = root_credentials(platform.kube, platform.kube.cluster(name))
        comparison = compare_members(topology(platform, name), credentials)
        assert not comparison.differences and len(comparison.compared) == 3 and comparison.transactions > 2000
    finally:
        platform.kube.delete("innodbclusters", name)


UPDATES = 3000


@pytest.fixture(scope="module")
def counter(platform):
    """A single-server cluster whose binlog archive contains many increments of one row.

    A scheduled MySQL event records which values of that row each server sees.
    """
    platform.succeeds("deploy-cluster", cluster="counter", servers=1, routers=0, mycnf="sync_binlog=0")
    shop = Shop(platform, "counter")
    shop.commit(f"INSERT INTO {shop.schema}.orders VALUES (0)")
    shop.commit(f"CREATE TABLE {shop.schema}.seen (server CHAR(36), id INT, PRIMARY KEY (server, id))")
    note = f"INSERT IGNORE INTO {shop.schema}.seen SELECT @@server_uuid, id FROM {shop.schema}.orders"
    shop.commit(f"CREATE EVENT {shop.schema}.note ON SCHEDULE EVERY 1 SECOND DO {note}")
    shop.backup = platform.succeeds("backup", cluster="counter").outputs["backup"]
    shop.archive("on")
    with connect(platform, "counter") as connection:
        for _ in range(UPDATES):
            query(connection, f"UPDATE {shop.schema}.orders SET id = id + 1")
    shop.wait_until_archived()
    yield shop
    shop.archive("off")
    platform.kube.delete("innodbclusters", "counter")


def is_step(pid, cluster):
    with suppress(OSError):
        words = Path(f"/proc/{pid}/cmdline").read_text().split("\0")
        return "restore" in words[:4] and any(cluster in word for word in words)
    return False


def crash_during_replay(counter, name, before_crash=lambda: None):
    platform, table = counter.platform, f"{counter.schema}.orders"
    eventually(lambda: platform.kube.find("innodbclusters", name) and topology(platform, name).primary, seconds=300)
    with connect(platform, name) as connection:
        eventually(lambda: has_channel(connection), seconds=300)
        query(connection, f"LOCK TABLE {table} READ")
        assert query(connection, f"TABLE {table}") < [(UPDATES,)]
        before_crash()
        kill_server(query(connection, "SELECT @@pid_file")[0][0])


@pytest.mark.soak
@pytest.mark.parametrize("step_killed", [False, True])
def test_recovery_survives_a_server_restart_without_running_events_early(platform, counter, step_killed):
    name = f"copy-{uuid.uuid4().hex[:6]}"
    parameters = {
        "cluster": name,
        "create": "true",
        "servers": 1,
        "routers": 0,
        "backup": counter.backup,
        "until": "latest",
    }
    run = platform.submit("restore", **parameters)

    def terminate():
        (pid,) = [pid for pid in platform.leftovers() if is_step(pid, name)]
        # Send SIGSTOP first, so that the step cannot handle SIGTERM and remove the replication channel.
        os.kill(pid, signal.SIGSTOP)
        platform.kube.patch("workflows", run, {"spec": {"shutdown": "Terminate"}})
        os.kill(pid, signal.SIGKILL)
        assert platform.ended(run).phase == "Failed"

    try:
        crash_during_replay(counter, name, terminate if step_killed else lambda: None)
        if step_killed:
            eventually(
                lambda: any(f"{name}-0 has asynchronous" in event["message"] for event in platform.kube.all("events"))
            )
            run = platform.submit("restore", **parameters)
        done = platform.ended(run, 600)
        assert done.phase == "Succeeded" and "recovery-channel-removed" in platform.logs(done), platform.logs(done)
        assert "binlog-sync-paused" in platform.logs(done)
        with connect(platform, name) as connection:
            assert query(connection, "SELECT @@sync_binlog") == [(1,)]
            seen = f"SELECT id FROM {counter.schema}.seen WHERE server = @@server_uuid"
            assert eventually(lambda: query(connection, seen)) == [(UPDATES,)]
            persisted = dict(query(connection, "TABLE performance_schema.persisted_variables"))
            assert "event_scheduler" not in persisted and not has_channel(connection)
    finally:
        platform.kube.delete("innodbclusters", name)


@pytest.mark.soak
def test_a_verification_survives_a_restart_of_its_scratch_server(platform, counter):
    run = platform.submit("verify-backup", cluster="counter", backup=counter.backup)
    crash_during_replay(counter, scratch_name("counter", run))
    done = platform.ended(run, 600)
    assert done.outputs["verdict"] == "PASS" and "recovery-channel-removed" in platform.logs(done), platform.logs(done)


@pytest.mark.soak
def test_recovery_copies_settings_plugins_and_prepared_xa_to_all_members(platform):
    mycnf = "lower_case_table_names=1;innodb_strict_mode=OFF"
    platform.succeeds("deploy-cluster", cluster="lower", servers=1, routers=0, mycnf=mycnf)
    shop, name = Shop(platform, "lower"), f"copy-{uuid.uuid4().hex[:6]}"
    parameters = {"cluster": name, "create": "true", "servers": 2, "routers": 0, "until": "latest"}
    try:
        shop.commit("INSTALL PLUGIN mysql_no_login SONAME 'mysql_no_login.so'")
        shop.commit("CREATE USER owner IDENTIFIED WITH mysql_no_login")
        shop.commit(f"CREATE EVENT {shop.schema}.tidy ON SCHEDULE EVERY 1 DAY DO DO 0")
        parameters["backup"] = platform.succeeds("backup", cluster="lower").outputs["backup"]
        shop.archive("on")
        with connect(platform, "lower") as connection:
            query(connection, f"ALTER TABLE {shop.schema.upper()}.ORDERS ADD note TEXT")
            for statement in ("XA START 'x'", f"INSERT INTO {shop.schema}.orders VALUES (1, '')", "XA END 'x'"):
                query(connection, statement)
            query(connection, "XA PREPARE 'x'")
        shop.wait_until_archived()
        refused = platform.run("restore", mycnf="lower_case_table_names=0", **parameters)
        assert "lower_case_table_names=1" in platform.logs(refused) and not platform.kube.find("innodbclusters", name)
        done = platform.succeeds("restore", **parameters)
        assert done.outputs["disabled-events"] == f"{shop.schema}.tidy"
        with connect(platform, name) as connection:
            query(connection, done.outputs["prepared-xa"].partition(" or ")[0])
        for member in topology(platform, name).members:
            with connect(platform, name, member.address) as connection:
                assert eventually(lambda: query(connection, f"TABLE {shop.schema}.Orders")) == [(1, "")]
                assert query(connection, "SELECT @@lower_case_table_names, @@innodb_strict_mode") == [(1, 0)]
                assert query(connection, "SELECT 1 FROM information_schema.plugins WHERE plugin_name LIKE '%no_login'")
                events = f"SELECT status FROM information_schema.events WHERE event_schema = '{shop.schema}'"
                assert query(connection, events) == [("DISABLED",)]
    finally:
        shop.archive("off")
        for cluster in ("lower", name):
            if platform.kube.find("innodbclusters", cluster):
                platform.kube.delete("innodbclusters", cluster)
