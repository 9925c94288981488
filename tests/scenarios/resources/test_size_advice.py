"""Runs the commands that check-cluster suggests for a production cluster that was deployed without a size."""

import re

import pytest

from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.spec.amounts import MIB
from steps.cluster.state.facts.read_facts import read_facts
from tests.help.scenarios.platform_run import UNSYNCED, wait_for
from tests.scenarios.conformance.conformance_cluster import Subject

pytestmark = [pytest.mark.variation, pytest.mark.timeout(1800)]


def suggested_commands(platform, name):
    logs = platform.logs(platform.succeeds("check-cluster", cluster=name))
    return list(dict.fromkeys(re.findall(r"`(tiphys submit set-[^`]+)`", " ".join(logs.split()))))


def test_suggestions_give_a_cluster_memory_and_a_buffer_pool(platform, request):
    cluster = Subject(platform, bucket=None, prefix="unsized")
    request.addfinalizer(cluster.delete)
    mycnf = f"{UNSYNCED};innodb_buffer_pool_size=8M;innodb_buffer_pool_chunk_size=8M;temptable_max_ram=1G"
    platform.succeeds("deploy-cluster", cluster=cluster.name, servers=1, routers=1, mycnf=mycnf)
    platform.kube.label("innodbclusters", cluster.name, {"tiphys.dev/environment": "production"})
    assert "set memory too" in platform.logs(platform.run("set-resources", cluster=cluster.name, buffer_pool="auto"))

    [plan] = suggested_commands(platform, cluster.name)
    done = platform.follow(platform.run_command(plan).next[0])
    assert done.phase == "Succeeded", platform.logs(done)
    wait_for(
        lambda: read_facts(ClusterHandle(platform.kube, cluster.name)).writes.server,
        "the Router to find the restarted server",
    )
    for command in suggested_commands(platform, cluster.name):
        done = platform.run_command(command)
        assert done.phase == "Succeeded", platform.logs(done)

    assert suggested_commands(platform, cluster.name) == []
    [[(pool,)]] = cluster.everywhere("SELECT @@innodb_buffer_pool_size")
    assert 1000 * MIB < pool < 1500 * MIB
