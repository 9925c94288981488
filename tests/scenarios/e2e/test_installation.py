"""The full tier's upgrade of Tiphys itself. It has its own namespace, in which the previous release comes first."""

from importlib.metadata import version

import pytest

from steps.backups import key_policy
from steps.backups.binlogs.archive.layout import archives_of
from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import suspended_nodes
from tests.help.backups.keys import new_key
from tests.help.e2e.kubernetes_platform import own_namespace
from tests.help.local.apiserver import object_of
from tests.help.scenarios.platform_run import wait_for
from tests.help.scenarios.shop_writers import TABLES
from tests.scenarios.conformance import busy_cases
from tests.scenarios.conformance.busy_runs import BusyRuns
from tests.scenarios.e2e.deployed_cluster import SEED, DeployedCluster
from tiphys.clients.s3 import bucket_of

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


def replace_routers(cluster):
    for pod in cluster.kube.routers(cluster.name):
        cluster.kube.delete("pods", name_of(pod))
        cluster.wait_until_healthy()


def test_upgrade_of_tiphys_beside_the_application(platform, options):
    """The installation has a key, an archiver and a self-signed cluster, whose certificates then change."""
    kube = platform.kube
    platform.install(options.previous)
    kube.create("secrets", object_of("Secret", key_policy.SECRET, stringData={"key": new_key()}))
    cluster = DeployedCluster(platform, options, options.versions[-1])
    cluster.deploy()
    assert kube.cluster(cluster.name).spec["tlsUseSelfSigned"]
    platform.succeeds("backup", cluster=cluster.name)
    cluster.shop.archive("on")
    assert version("tiphys") not in wait_for(lambda: archiver_versions(kube), "the archiver")
    runs = BusyRuns(cluster, SEED)
    [primary] = busy_cases.primary(cluster)
    rebuilt = max(set(busy_cases.all_members(cluster)) - {primary})
    # If the operator adds the new server before the clone starts, it leaves a second time.
    with runs.beside_application([primary, rebuilt, rebuilt]), cluster.shop.writing():
        platform.install()
        wait_for(lambda: archiver_versions(kube) == {version("tiphys")}, "the archiver's replacement", 600)
        replace_routers(cluster)
        runs.run("rebuild-member", {"member": rebuilt})
        drill = runs.run("failover-drill", {"fault": "crash", "max-write-downtime-seconds": 300})
        assert (drill.outputs["verdict"], drill.outputs["lost-writes"]) == ("PASS", "0")
        cluster.shop.wait_for_writes()
    cluster.shop.wait_until_archived()
    with bucket_of(platform.api) as bucket:
        [archive] = archives_of(bucket, platform.namespace, cluster.name)
        assert not archive.extent().last.gaps
    # The only backup is that of the previous release, so the recovery replays the whole archive.
    cluster.shop.check_recovery(TABLES, until="latest", like=cluster.name)
    platform.succeeds("backup", cluster=cluster.name)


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
