"""Tests that a server which is added to a running cluster gets its settings, however its run has ended."""

from collections.abc import Iterator
from contextlib import contextmanager
from itertools import count

import pytest

from steps.clients.kube.pods import name_of
from steps.clients.mysql.connection import SERVER_PORT, query, session
from steps.cluster.model.credentials import root_credentials
from tests.help.local.apiserver import object_of
from tests.help.scenarios.cluster_health import topology
from tests.help.scenarios.platform_run import Platform, wait_for

pytestmark = pytest.mark.variation

ZONE = "+09:00"
NUMBERS = count()


def on_servers(platform: Platform, cluster: str, sql: str) -> list[list[tuple[str, ...]]]:
    credentials = root_credentials(platform.kube, platform.kube.cluster(cluster))
    results = []
    for pod in platform.kube.servers(cluster):
        with session(pod["status"]["podIP"], SERVER_PORT, credentials) as connection:
            results.append(query(connection, sql))
    return results


def zones(platform: Platform, cluster: str) -> list[str]:
    return [rows[0][0] for rows in on_servers(platform, cluster, "SELECT @@global.time_zone")]


def check(platform: Platform, cluster: str) -> list[dict]:
    return platform.run("check-cluster", cluster=cluster).next


def label_nodes(platform: Platform, value: str | None) -> None:
    for node in platform.kube.all("nodes"):
        platform.kube.patch("nodes", name_of(node), {"metadata": {"labels": {"databases": value}}})


@pytest.fixture
def shop(platform: Platform) -> Iterator[str]:
    """A cluster with one server, no Router and a persisted time zone. Its servers need a label on their nodes."""
    name = f"grown{next(NUMBERS)}"
    label_nodes(platform, "welcome")
    profiles = {"labelled": "podSpec: {nodeSelector: {databases: welcome}}"}
    platform.kube.create("configmaps", object_of("ConfigMap", "tiphys-profiles", data=profiles))
    try:
        platform.succeeds("deploy-cluster", cluster=name, servers=1, routers=0, join_guard="off", profile="labelled")
    finally:
        platform.kube.delete("configmaps", "tiphys-profiles")
    on_servers(platform, name, f"SET PERSIST time_zone = '{ZONE}'")
    yield name
    platform.kube.delete("innodbclusters", name)
    wait_for(lambda: not platform.kube.servers(name), "the pods to be deleted")
    label_nodes(platform, None)


@contextmanager
def no_node_for_servers(platform: Platform) -> Iterator[None]:
    label_nodes(platform, None)
    yield
    label_nodes(platform, "welcome")


def test_deploy_keeps_the_size_and_configures_the_servers_that_it_adds(platform: Platform, shop: str) -> None:
    platform.succeeds("deploy-cluster", cluster=shop, drills="forbidden")
    resource = platform.kube.cluster(shop)
    assert (resource.server_count, resource.router_count) == (1, 0)
    platform.succeeds("deploy-cluster", cluster=shop, servers=2)
    assert zones(platform, shop) == [ZONE, ZONE]


def test_failed_scale_up_can_be_taken_back_or_completed(platform: Platform, shop: str) -> None:
    with no_node_for_servers(platform):
        _, take_back = platform.run("scale-cluster", cluster=shop, servers=3, timeout_seconds=10).next
        assert take_back["parameters"] == {"cluster": shop, "servers": "1"}
        assert "rebuild-member" not in [each.get("runbook") for each in check(platform, shop)]
        assert platform.follow(take_back).phase == "Succeeded"
        assert len(platform.kube.servers(shop)) == 1
        assert platform.run("scale-cluster", cluster=shop, servers=2, timeout_seconds=10).phase == "Failed"
    wait_for(lambda: topology(platform, shop).is_whole, "the server to join without a run")
    assert zones(platform, shop) == [ZONE, "SYSTEM"]
    completion = check(platform, shop)[0]
    assert (completion["runbook"], completion["parameters"]) == ("scale-cluster", {"cluster": shop})
    assert platform.follow(completion).phase == "Succeeded"
    assert zones(platform, shop) == [ZONE, ZONE]
    assert completion not in check(platform, shop)


def test_kept_volume_joins_after_a_rotation(platform: Platform, shop: str) -> None:
    claim = f"datadir-{shop}-1"
    platform.succeeds("scale-cluster", cluster=shop, servers=2)
    platform.succeeds("scale-cluster", cluster=shop, servers=1)
    assert claim in platform.succeeds("rotate-credentials", cluster=shop, accounts="root,operator").outputs["summary"]
    platform.kube.patch_cluster(shop, {"spec": {"instances": 2}})
    wait_for(lambda: "1045" in topology(platform, shop).unreachable.get(f"{shop}-1", ""), "the server to start")
    wait_for(lambda: claim in check(platform, shop)[0]["reason"], "the check to name the volume")
    platform.succeeds("scale-cluster", cluster=shop, servers=1)
    platform.succeeds("scale-cluster", cluster=shop, servers=2, timeout_seconds=240)
    assert zones(platform, shop) == [ZONE, ZONE]


@pytest.mark.parametrize("runbook", ["scale-cluster", "deploy-cluster"])
def test_server_that_still_differs_fails_its_run(platform: Platform, shop: str, runbook: str) -> None:
    on_servers(platform, shop, "SET PERSIST_ONLY ft_min_word_len = 2")
    platform.succeeds("rolling-restart", cluster=shop, allow_outage="true", measure="false")
    run = platform.run(runbook, cluster=shop, servers=2)
    assert run.phase == "Failed" and f"ft_min_word_len on {shop}-1" in platform.logs(run)
    assert topology(platform, shop).is_whole
    restart = platform.follow(run.next[0])
    assert restart.phase == "Succeeded", platform.logs(restart)
    assert on_servers(platform, shop, "SELECT @@ft_min_word_len") == [[(2,)], [(2,)]]
