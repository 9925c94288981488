"""rolling-restart on the whole local platform: refused where a primary moved before the operator had finished with it,
and under clients that write once the way out was walked.
"""

from __future__ import annotations

import time

import pytest
from operator_changes import Changes
from platform_run import Platform, kill_server
from test_failover_drill import eventually, ledgers, noted
from whole_cluster import topology, until_whole

from steps.kube.pods import is_ready
from steps.mysql.connection import SERVER_PORT, query, root_credentials, session
from steps.mysql.waiting import ClusterSnapshot, read_cluster

TRIES = 5


def seen(platform: Platform, cluster: str) -> ClusterSnapshot:
    return read_cluster(platform.kube, cluster, root_credentials(platform.kube, platform.kube.cluster(cluster)))


def blind(platform: Platform, cluster: str) -> str:
    """Do as people do: delete a pod, and make its server the primary by SQL at the moment in which it is ONLINE."""
    for _ in range(TRIES):
        until_whole(platform, cluster)
        pod = topology(platform, cluster).secondaries[0].pod
        old = platform.kube.get("pods", pod)["metadata"]["uid"]
        platform.kube.delete("pods", pod)
        deadline = time.monotonic() + 180
        while time.monotonic() < deadline:
            found = platform.kube.find("pods", pod)
            group = topology(platform, cluster)
            member = group.member_in_pod(pod)
            if found and found["metadata"]["uid"] != old and group.is_whole and member and group.primary:
                login = root_credentials(platform.kube, platform.kube.cluster(cluster))
                with session(group.primary.address, SERVER_PORT, login, read_timeout=60) as connection:
                    query(connection, "SELECT group_replication_set_as_primary(%s)", [member.id])
                break
            time.sleep(0.05)
        if seen(platform, cluster).pending.primary_unregistered:
            return pod
    raise AssertionError(f"the operator was quicker {TRIES} times")


def test_a_primary_that_the_metadata_does_not_name_is_found_and_left(platform: Platform, demo: str) -> None:
    lost = blind(platform, demo)
    known = topology(platform, demo).secondaries[0].pod
    try:
        checked = platform.run("check-cluster", cluster=demo)
        assert checked.phase == "Failed" and checked.outputs["health"] == "critical"
        logs = platform.logs(checked)
        assert f"does not name the primary, {lost}" in logs and f"switch-primary with to={known}" in logs
        for refused in (
            platform.run("rolling-restart", cluster=demo),
            platform.run("failover-drill", cluster=demo, fault="crash"),
        ):
            assert refused.phase == "Failed"
            assert f"does not name {lost} (with the primary)" in platform.logs(refused)
    finally:  # the way out; other tests share the cluster
        left = platform.run("switch-primary", cluster=demo, to=known, measure="false")
    assert left.phase == "Succeeded", platform.logs(left)
    eventually("the operator names every member", lambda: not seen(platform, demo).pending.reasons(), 180)


def test_every_pod_is_another_one_and_clients_wrote_all_the_time(
    platform: Platform, demo: str, changes: Changes
) -> None:
    until_whole(platform, demo)
    eventually("the servers are ready", lambda: sum(map(is_ready, platform.kube.servers(demo))) == 3)
    before = {str(pod["metadata"]["name"]): pod["metadata"]["uid"] for pod in platform.kube.servers(demo)}
    old = topology(platform, demo).primary
    assert old is not None
    planned = platform.succeeds("rolling-restart", cluster=demo, dry_run="true")
    assert f"switch the primary from {old.pod}" in planned.outputs["summary"]
    assert {str(pod["metadata"]["name"]): pod["metadata"]["uid"] for pod in platform.kube.servers(demo)} == before

    since = len(changes.lines)
    done = platform.succeeds("rolling-restart", cluster=demo)

    restarted = done.outputs["restarted"].split(",")
    assert restarted[-1] == old.pod and set(restarted) == set(before)
    assert done.outputs["lost-writes"] == "0" and float(done.outputs["write-downtime-seconds"]) > 0
    after = topology(platform, demo)
    assert after.is_whole and after.primary is not None
    assert after.primary.pod == done.outputs["new-primary"] != old.pod
    assert all(pod["metadata"]["uid"] != before[pod["metadata"]["name"]] for pod in platform.kube.servers(demo))
    assert noted(platform, demo) is None and ledgers(platform, demo) == []
    assert seen(platform, demo).pending.reasons() == [], "the operator has finished with each server"
    changes.hold("delete-pod", since, restarted[0])

    again = platform.succeeds("rolling-restart", cluster=demo, since=done.outputs["since"], measure="false")
    assert again.outputs["restarted"] == "" and "had been restarted before" in again.outputs["summary"]


@pytest.mark.soak
@pytest.mark.timeout(3600)
def test_after_each_of_ten_restarts_the_operator_brings_back_a_killed_member(platform, demo):
    until_whole(platform, demo)
    for _ in range(10):
        restart_and_kill(platform, demo)


def restart_and_kill(platform, cluster):
    started = time.monotonic()
    outputs = platform.succeeds("rolling-restart", 1800, cluster=cluster).outputs
    assert outputs["lost-writes"] == "0" and len(outputs["restarted"].split(",")) == 3
    print(f"{time.monotonic() - started:.0f} s, {outputs['write-downtime-seconds']} s without a write", flush=True)
    login = root_credentials(platform.kube, platform.kube.cluster(cluster))
    with session(topology(platform, cluster).secondaries[0].address, SERVER_PORT, login) as connection:
        ((pid_file,),) = query(connection, "SELECT @@pid_file")
    kill_server(pid_file)
    eventually("the group misses it", lambda: not topology(platform, cluster).is_whole)
    until_whole(platform, cluster)
