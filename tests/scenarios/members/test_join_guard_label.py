"""Tests the label tiphys.dev/join-guard with the operator's own rejoin."""

import pytest

from steps.clients.mysql.connection import query, session
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.policy.declaration import JOIN_GUARD
from steps.cluster.operations.restarts.soundness import unsound_members
from steps.cluster.state.join_guard import LAST_CERTIFIED_SQL, read_guard_event
from steps.cluster.state.topology import VIEW_SQL, read_topology
from tests.help.scenarios.cluster_health import join_guards
from tests.help.scenarios.platform_run import wait_for
from tests.help.waiting import eventually

pytestmark = pytest.mark.soak
TAGGED = "SELECT SUBSTRING_INDEX(@@global.gtid_executed, ':mysqlsh:', -1)"


def test_label_protects_the_operators_rejoin_until_it_is_removed(platform, demo):
    kube = platform.kube
    root, topology = root_credentials(kube, kube.cluster(demo)), read_topology(ClusterHandle(kube, demo))
    kube.label("innodbclusters", demo, {JOIN_GUARD: "on"})
    try:
        runs = wait_for(lambda: join_guards(kube, demo), "the guard's run", 480)
        run = runs[0]["metadata"]["name"]
        wait_for(lambda: "join-guard-started" in platform.tiphys("logs", run).stdout, "the guard")
        with session(topology.primary.address, 3306, root) as primary:
            tagged = query(primary, TAGGED)
            with session(topology.secondaries[0].address, 3306, root) as secondary:
                query(secondary, "SHUTDOWN")
            eventually(lambda: len(query(primary, VIEW_SQL)) == 2, seconds=120)
            eventually(lambda: len(query(primary, VIEW_SQL)) == 3, seconds=180, interval=0.02)
            assert "mysqlsh" not in query(primary, LAST_CERTIFIED_SQL)[0][0] and query(primary, TAGGED) != tagged
        wait_for(lambda: read_topology(ClusterHandle(kube, demo)).is_whole, "the rejoin")
        assert unsound_members(read_topology(ClusterHandle(kube, demo)), root) == {}
    finally:
        kube.label("innodbclusters", demo, {JOIN_GUARD: None})
    assert platform.ended(run).phase == "Succeeded"
    assert guard_events(kube, demo) == 0
    kube.label("innodbclusters", demo, {JOIN_GUARD: "on"})
    wait_for(lambda: guard_events(kube, demo) == 3, "the events")


def guard_events(kube, name):
    root = root_credentials(kube, kube.cluster(name))
    return sum(read_guard_event(member, root).exists for member in read_topology(ClusterHandle(kube, name)).members)
