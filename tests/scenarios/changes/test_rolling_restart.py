"""Tests of rolling-restart under write load and with a primary that is missing from the metadata."""

import time

import pytest

from steps.clients.kube.pods import is_ready
from steps.clients.mysql.connection import SERVER_PORT, query, session
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.state.topology import Topology
from steps.cluster.state.waiting import ClusterSnapshot, read_cluster
from tests.help.scenarios.cluster_health import ledgers, lock_of, topology, wait_until_healthy
from tests.help.scenarios.operator_changes import Changes
from tests.help.scenarios.platform_run import Platform, kill_server, wait_for

TRIES = 5


def snapshot(platform: Platform, cluster: str) -> ClusterSnapshot:
    return read_cluster(
        ClusterHandle(platform.kube, cluster, root_credentials(platform.kube, platform.kube.cluster(cluster)))
    )


def promote_unregistered_member(platform: Platform, cluster: str) -> str:
    """Promote a member that is not yet in the cluster metadata.

    This deletes a secondary's pod and makes the new server the primary as soon as it is ONLINE, before the operator
    registers it.
    """
    for _ in range(TRIES):
        wait_until_healthy(platform, cluster)
        pod = topology(platform, cluster).secondaries[0].pod
        old = platform.kube.get("pods", pod)["metadata"]["uid"]
        platform.kube.delete("pods", pod)

        def rejoined(pod: str = pod, old: str = old) -> Topology | None:
            found = platform.kube.find("pods", pod)
            if not found or found["metadata"]["uid"] == old:
                return None
            group = topology(platform, cluster)
            return group if group.is_whole and group.member_in_pod(pod) and group.primary else None

        group = wait_for(rejoined, "the new pod to join")
        login = root_credentials(platform.kube, platform.kube.cluster(cluster))
        with session(group.primary.address, SERVER_PORT, login, read_timeout=60) as connection:
            query(connection, "SELECT group_replication_set_as_primary(%s)", [group.member_in_pod(pod).id])
        if snapshot(platform, cluster).pending.primary_unregistered:
            return pod
    raise AssertionError(f"in all {TRIES} attempts, the operator registered the member before it became the primary")


@pytest.mark.variation
def test_unregistered_primary_blocks_runbooks_until_switch_primary_repairs_it(platform: Platform, demo: str) -> None:
    unregistered = promote_unregistered_member(platform, demo)
    registered = topology(platform, demo).secondaries[0].pod
    try:
        checked = platform.run("check-cluster", cluster=demo)
        assert checked.phase == "Failed" and checked.outputs["health"] == "critical"
        logs = platform.logs(checked)
        assert (
            f"the primary, {unregistered}, is missing from the cluster metadata" in logs
            and f"tiphys submit repair-cluster -n tiphys -p cluster={demo}" in logs
        )
        for refused in (
            platform.run("rolling-restart", cluster=demo),
            platform.run("failover-drill", cluster=demo, fault="crash"),
        ):
            assert refused.phase == "Failed"
            assert f"does not list {unregistered} (including the primary)" in platform.logs(refused)
    finally:  # Repair the cluster, because other tests share it.
        repair = platform.run("switch-primary", cluster=demo, to=registered, measure="false")
    assert repair.phase == "Succeeded", platform.logs(repair)
    wait_for(lambda: not snapshot(platform, demo).pending.reasons(), "the operator to register all members")


@pytest.mark.variation
def test_rolling_restart_replaces_every_pod_without_losing_writes(
    platform: Platform, demo: str, changes: Changes
) -> None:
    wait_until_healthy(platform, demo)
    wait_for(lambda: sum(map(is_ready, platform.kube.servers(demo))) == 3, "the servers to be ready")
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
    assert lock_of(platform, demo) is None and ledgers(platform, demo) == []
    assert snapshot(platform, demo).pending.reasons() == [], "the operator has not finished with every server"
    changes.assert_matches("delete-pod", since, restarted[0])

    again = platform.succeeds("rolling-restart", cluster=demo, since=done.outputs["since"], measure="false")
    assert again.outputs["restarted"] == "" and "had already been restarted" in again.outputs["summary"]


@pytest.mark.soak
@pytest.mark.timeout(3600)
def test_killed_member_rejoins_after_each_of_ten_rolling_restarts(platform, demo):
    wait_until_healthy(platform, demo)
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
    wait_for(lambda: not topology(platform, cluster).is_whole, "the group to detect the failure")
    wait_until_healthy(platform, cluster)
