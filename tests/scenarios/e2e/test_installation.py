"""The full tier's upgrade of Tiphys itself. It has its own namespace, in which the previous release comes first."""

from importlib.metadata import version

import pytest

from steps.clients.kube.workflows import suspended_nodes
from tests.help.e2e.kubernetes_platform import own_namespace
from tests.help.scenarios.platform_run import wait_for
from tests.help.scenarios.shop_writers import TABLES
from tests.scenarios.e2e.deployed_cluster import DeployedCluster

pytestmark = [pytest.mark.kubernetes, pytest.mark.timeout(3600)]


@pytest.fixture
def platform(options):
    if not options.previous:
        pytest.skip("an upgrade of Tiphys needs PREVIOUS")
    with own_namespace(options) as empty:
        yield empty


def archiver_versions(kube):
    containers = [each for pod in kube.all("pods", "", "status.phase=Running") for each in pod["spec"]["containers"]]
    archivers = [each for each in containers if "archive-binlogs" in each.get("command", [])]
    return {each["image"].rpartition(":")[2] for each in archivers}


def test_upgrade_of_tiphys_while_an_archiver_runs(platform, options):
    platform.install(options.previous)
    cluster = DeployedCluster(platform, options, options.versions[-1])
    cluster.deploy(servers=1, routers=1)
    platform.succeeds("backup", cluster=cluster.name)
    cluster.shop.archive("on")
    assert version("tiphys") not in wait_for(lambda: archiver_versions(platform.kube), "the archiver")
    with cluster.shop.writing():
        cluster.shop.wait_for_writes()
        platform.install()
        wait_for(lambda: archiver_versions(platform.kube) == {version("tiphys")}, "the archiver's replacement", 600)
        cluster.shop.wait_for_writes()
    cluster.shop.wait_until_archived()
    cluster.shop.check_recovery(TABLES, until="latest", like=cluster.name)


def test_run_of_the_previous_release_is_approved_after_the_upgrade(platform, options):
    platform.install(options.previous)
    cluster = DeployedCluster(platform, options, options.versions[-1])
    cluster.deploy(servers=1, routers=0)
    platform.kube.label("innodbclusters", cluster.name, {"tiphys.dev/protected": "on"})
    name = platform.submit("scale-cluster", cluster=cluster.name, routers=1)
    wait_for(lambda: suspended_nodes(platform.kube.get("workflows", name)), "the approval form")
    platform.install()
    resumed = platform.tiphys("resume", name, "-p", "approve=YES")
    assert resumed.returncode == 0, resumed.stderr
    done = platform.ended(name)
    assert done.phase == "Succeeded", platform.logs(done)
    assert platform.kube.cluster(cluster.name).router_count == 1
