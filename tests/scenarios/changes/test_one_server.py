"""Tests of settings, restarts and upgrades on a single-server cluster."""

from collections.abc import Iterator

import pytest

from steps.clients.mysql.connection import SERVER_PORT, query, session
from steps.cluster.model.credentials import root_credentials
from tests.help.scenarios.platform_run import Platform, older_version, wait_for
from tiphys.local.mysql.packages import find


@pytest.fixture(scope="module")
def solo(platform: Platform) -> Iterator[str]:
    platform.succeeds("deploy-cluster", cluster="solo", servers=1, routers=1, version=older_version())
    yield "solo"
    platform.kube.delete("innodbclusters", "solo")
    wait_for(lambda: not platform.kube.servers("solo") and not platform.kube.routers("solo"), "the pods to be deleted")


def pod_uid(platform: Platform, cluster: str) -> str:
    (pod,) = platform.kube.servers(cluster)
    return str(pod["metadata"]["uid"])


def variable(platform: Platform, cluster: str, name: str) -> object:
    (pod,) = platform.kube.servers(cluster)
    credentials = root_credentials(platform.kube, platform.kube.cluster(cluster))
    with session(pod["status"]["podIP"], SERVER_PORT, credentials, what=cluster) as connection:
        return query(connection, f"SELECT @@global.{name}")[0][0]


@pytest.mark.variation
def test_a_dynamic_setting_needs_no_restart(platform: Platform, solo: str) -> None:
    before = pod_uid(platform, solo)
    platform.succeeds("set-config", cluster=solo, settings="max_connections=300, wait_timeout=600")
    assert variable(platform, solo, "max_connections") == 300
    assert variable(platform, solo, "wait_timeout") == 600
    assert pod_uid(platform, solo) == before


@pytest.mark.variation
def test_a_restart_is_refused_without_allow_outage(platform: Platform, solo: str) -> None:
    before = pod_uid(platform, solo), platform.kube.cluster(solo)["spec"]
    for refused in (
        platform.run("set-config", cluster=solo, settings="back_log=123"),
        platform.run("rolling-restart", cluster=solo),
        platform.run("upgrade-cluster", cluster=solo, version=find().version, backup_max_age=0),
    ):
        assert refused.phase == "Failed" and "set allow-outage=true" in " ".join(platform.logs(refused).split())
    assert (pod_uid(platform, solo), platform.kube.cluster(solo)["spec"]) == before


@pytest.mark.variation
def test_a_static_setting_restarts_the_only_server(platform: Platform, solo: str) -> None:
    done = platform.succeeds("set-config", cluster=solo, settings="back_log=123", allow_outage="true")
    assert done.outputs["restarted"] == "solo-0"
    assert (variable(platform, solo, "back_log"), variable(platform, solo, "super_read_only")) == (123, 0)


@pytest.mark.soak
@pytest.mark.parametrize("method", ["pod", "server"])
def test_a_restart_loses_no_write(platform: Platform, solo: str, method: str) -> None:
    done = platform.succeeds("rolling-restart", cluster=solo, method=method, allow_outage="true")
    assert (done.outputs["restarted"], done.outputs["lost-writes"]) == ("solo-0", "0")


@pytest.mark.soak
def test_an_upgrade_loses_no_write(platform: Platform, solo: str) -> None:
    done = platform.succeeds(
        "upgrade-cluster", cluster=solo, version=find().version, backup_max_age=0, allow_outage="true"
    )
    assert (done.outputs["upgraded"], done.outputs["lost-writes"]) == ("solo-0", "0")


@pytest.mark.soak
def test_setting_that_prevents_startup_is_rolled_back(platform: Platform, solo: str) -> None:
    failed = platform.run("set-config", cluster=solo, settings="innodb_flush_method=nonsense", allow_outage="true")
    assert failed.phase == "Failed" and "The change was rolled back" in " ".join(platform.logs(failed).split())
    assert variable(platform, solo, "super_read_only") == 0


@pytest.mark.soak
def test_two_servers_need_allow_outage_too(platform: Platform, solo: str) -> None:
    platform.succeeds("scale-cluster", cluster=solo, servers=2)
    assert platform.run("rolling-restart", cluster=solo).phase == "Failed"
    done = platform.succeeds("rolling-restart", cluster=solo, allow_outage="true")
    assert (done.outputs["restarted"], done.outputs["lost-writes"]) == ("solo-1,solo-0", "0")
    platform.succeeds("scale-cluster", cluster=solo, servers=1)
