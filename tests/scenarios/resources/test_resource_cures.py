"""Tests of purge-binlogs, resize-storage and set-resources on the broken clusters that need them."""

import pytest

from steps.clients.kube.pods import name_of
from steps.cluster.model.operator.images import updates_paused
from steps.cluster.model.operator.resources import server_resources
from tests.help.scenarios import resource_faults as faults
from tests.help.scenarios.cluster_health import lock_of, topology, wait_until_healthy
from tests.help.scenarios.platform_run import Platform, wait_for

pytestmark = pytest.mark.soak


def assert_writable(platform: Platform, cluster: str) -> None:
    primary = wait_until_healthy(platform, cluster).primary.pod
    faults.sql(platform, primary, "CREATE SCHEMA cured", "DROP SCHEMA cured")


def assert_memory(platform: Platform, cluster: str, memory: str) -> None:
    assert_writable(platform, cluster)
    assert {server_resources(pod["spec"])["limits"]["memory"] for pod in platform.kube.servers(cluster)} == {memory}
    assert lock_of(platform, cluster) is None
    assert not updates_paused(platform.kube.get("statefulsets", cluster))


def finish_rollback(platform: Platform, cluster: str) -> None:
    platform.run_schedule("reap")
    wait_for(lambda: lock_of(platform, cluster) is None, "reap to release the lock")


def test_purge_ends_hanging_commits_beside_a_comparison(platform: Platform) -> None:
    with faults.limited_cluster(platform, "logs", 2) as cluster:
        primary = topology(platform, cluster).primary.pod
        faults.write_binlogs(platform, cluster, files=3)
        faults.delete_binlog(platform, primary)
        with faults.running_comparison(platform, cluster):
            faults.fill_volume(platform, primary)
            faults.hang_commit(platform, primary)
            too_little = platform.run("purge-binlogs", cluster=cluster)
            assert [entry["runbook"] for entry in too_little.next] == ["resize-storage", "purge-binlogs"]
            purged = platform.follow(too_little.next[1])
            assert purged.phase == "Succeeded", platform.logs(purged)
        assert_writable(platform, cluster)
        assert platform.follow(too_little.next[0]).phase == "Succeeded"


@pytest.mark.parametrize("servers", [1, 3])
def test_resize_starts_crashed_servers_beside_a_rollback(platform: Platform, servers: int) -> None:
    with faults.limited_cluster(platform, f"full{servers}", servers) as cluster:
        faults.unfinished_rollback(platform, cluster, f"{cluster}-0")
        faults.crash_on_full_volume(platform, *map(name_of, platform.kube.servers(cluster)))
        platform.succeeds("resize-storage", cluster=cluster, storage="2Gi")
        assert_writable(platform, cluster)
        finish_rollback(platform, cluster)


@pytest.mark.parametrize(("servers", "killed"), [(1, 1), (3, 1), (3, 2), (3, 3)])
def test_more_memory_ends_a_crash_loop_beside_a_rollback(platform: Platform, servers: int, killed: int) -> None:
    with faults.limited_cluster(platform, f"oom{servers}{killed}", servers, memory=faults.MEMORY) as cluster:
        pods = [f"{cluster}-{ordinal}" for ordinal in range(servers - killed, servers)]
        faults.unfinished_rollback(platform, cluster, pods[0])
        faults.oom_crash_loop(platform, *pods)
        if servers == 1:
            done = platform.run("set-resources", cluster=cluster, memory="520Mi")
            assert done.phase == "Failed" and "OOMKilled" in platform.logs(done), platform.logs(done)
        else:
            done = platform.run("set-resources", cluster=cluster, memory="1040Mi")
            assert done.phase == "Succeeded" or "is incomplete" in done.outputs["summary"], platform.logs(done)
        for entry in done.next:
            if entry.get("runbook") in ("repair-cluster", "set-resources"):
                followed = platform.follow(entry)
                assert followed.phase == "Succeeded", platform.logs(followed)
        finish_rollback(platform, cluster)
        assert_memory(platform, cluster, "1040Mi")


def test_only_server_restarts_only_with_the_advised_acceptance(platform: Platform) -> None:
    with faults.limited_cluster(platform, "single", 1, memory=faults.MEMORY) as cluster:
        refused = platform.run("set-resources", cluster=cluster, memory="520Mi", measure="false")
        assert refused.next[0]["risk"] == "downtime"
        assert platform.follow(refused.next[0]).phase == "Succeeded"
        assert_memory(platform, cluster, "520Mi")


def test_memory_is_kept_if_the_group_does_not_return_in_time(platform: Platform) -> None:
    with faults.limited_cluster(platform, "late", memory=faults.MEMORY) as cluster:
        faults.oom_crash_loop(platform, "late-1", "late-2")
        done = platform.run("set-resources", cluster=cluster, memory="1Gi", member_timeout_seconds=5)
        assert done.phase == "Failed" and "is incomplete" in done.outputs["summary"]
        repair, finish = done.next
        del finish["parameters"]["member-timeout-seconds"]
        for entry in (repair, finish):
            followed = platform.follow(entry)
            assert followed.phase == "Succeeded", platform.logs(followed)
        assert_memory(platform, cluster, "1Gi")
