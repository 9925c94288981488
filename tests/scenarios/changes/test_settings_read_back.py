"""Tests that stored settings let a pod start, can always be removed, and reach new and returning servers."""

import pytest

from steps.cluster.model.config import stored
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.operator.server_container import crash_count
from tests.help.scenarios.cluster_health import wait_until_healthy
from tests.help.scenarios.platform_run import wait_for
from tests.help.scenarios.resource_faults import sql

pytestmark = pytest.mark.variation

NAME = "tuned"
TEXT = "SELECT @@global.character_set_server, @@global.collation_server"


@pytest.fixture(scope="module")
def cluster(platform):
    platform.succeeds("deploy-cluster", cluster=NAME, servers=1, routers=1)
    yield NAME
    platform.kube.delete("innodbclusters", NAME)
    wait_for(lambda: not platform.kube.servers(NAME) and not platform.kube.routers(NAME), "the pods to be deleted")


def store(platform, line):
    """Store a line without any check."""
    files = stored.read(ClusterHandle(platform.kube, NAME))
    edited = stored.StoredConfig(f"{files.mycnf or '[mysqld]'}\n{line}\n", f"{files.config_map}\n[mysqld]\n{line}\n")
    stored.write(ClusterHandle(platform.kube, NAME), edited, [files])


def stored_text(platform):
    files = stored.read(ClusterHandle(platform.kube, NAME))
    return f"{files.mycnf}{files.config_map}"


def follow(platform, entry):
    done = platform.follow(entry)
    assert done.phase == "Succeeded", platform.logs(done)
    return done


def test_pod_starts_with_a_collation_of_another_character_set(platform, cluster):
    platform.succeeds("set-config", cluster=cluster, settings="collation_server=utf8mb3_unicode_ci")
    platform.succeeds("rolling-restart", cluster=cluster, allow_outage=True, measure=False, member_timeout_seconds=120)
    assert sql(platform, "tuned-0", TEXT) == [("utf8mb3", "utf8mb3_unicode_ci")]
    platform.succeeds("set-config", cluster=cluster, settings="character_set_server=DEFAULT")
    assert "_server" not in stored_text(platform)


@pytest.mark.parametrize("name", ["collation_server=latin1_german2_ci", "no_such_option=1"])
def test_setting_is_removed_while_it_keeps_the_only_server_down(platform, cluster, name):
    store(platform, name)
    name = name.partition("=")[0]
    platform.kube.delete("pods", "tuned-0")
    wait_for(lambda: any(map(crash_count, platform.kube.servers(cluster))), "the new pod to crash")
    done = platform.succeeds("set-config", cluster=cluster, settings=f"{name}=DEFAULT")
    assert (done.outputs["changed"], done.outputs["restarted"]) == (name, "tuned-0")
    assert name not in stored_text(platform)
    wait_until_healthy(platform, cluster)


def test_advice_removes_a_stored_lock_out(platform, cluster):
    refused = platform.run("set-config", cluster=cluster, settings="transaction_read_only=ON")
    assert refused.phase == "Failed" and "locks applications out" in " ".join(platform.logs(refused).split())
    store(platform, "transaction_read_only=ON")
    sql(platform, "tuned-0", "SET PERSIST transaction_read_only = ON")
    repaired = follow(platform, platform.run("check-cluster", cluster=cluster).next[0])
    assert repaired.next[0]["parameters"]["settings"] == "transaction_read_only=DEFAULT"
    follow(platform, repaired.next[0])
    assert "transaction_read_only" not in stored_text(platform)


def test_new_and_returning_servers_get_the_values_of_the_members(platform, cluster):
    values = f"{TEXT}, @@innodb_io_capacity, @@global.sql_mode, @@global.time_zone"
    settings = "collation_server=latin1_german2_ci; character_set_server=latin1; sql_mode=; time_zone=+09:00"
    platform.succeeds("set-config", cluster=cluster, settings=settings)
    sql(platform, "tuned-0", "SET PERSIST innodb_io_capacity_max = 60000", "SET PERSIST innodb_io_capacity = 40000")
    assert platform.succeeds("scale-cluster", cluster=cluster, servers=2).next == []
    assert sql(platform, "tuned-1", values) == [("latin1", "latin1_german2_ci", 40000, "", "+09:00")]
    platform.succeeds("scale-cluster", cluster=cluster, servers=1)
    platform.succeeds("set-config", cluster=cluster, settings="sql_mode=DEFAULT; time_zone=DEFAULT")
    platform.succeeds("scale-cluster", cluster=cluster, servers=2)
    assert sql(platform, "tuned-1", values) == sql(platform, "tuned-0", values)


def test_advice_turns_the_performance_schema_on(platform, cluster):
    platform.succeeds("scale-cluster", cluster=cluster, servers=1)
    platform.succeeds("set-config", cluster=cluster, settings="performance_schema=OFF", allow_outage=True)
    [entry] = [
        each for each in platform.run("check-cluster", cluster=cluster).next if each.get("runbook") == "set-config"
    ]
    follow(platform, entry)
    assert sql(platform, "tuned-0", "SELECT @@performance_schema") == [(1,)]
