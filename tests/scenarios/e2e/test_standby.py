"""The full tier's switch to a standby and back. On the local platform, it is a soak test."""

import pytest

from steps.clients.kube.pods import name_of
from tests.help.scenarios.platform_run import wait_for
from tests.help.scenarios.two_sites import Site, TwoSites

pytestmark = [pytest.mark.soak, pytest.mark.timeout(3600)]


def replace_pod(kube, name):
    uid = kube.get("pods", name)["metadata"]["uid"]
    kube.delete("pods", name)
    wait_for(lambda: uid not in {pod["metadata"]["uid"] for pod in kube.all("pods")}, f"the deletion of {name}", 600)


def test_switch_to_a_standby_and_back(platform, runs_on_new_cluster, version):
    runs = runs_on_new_cluster(version, servers=1, routers=1)
    with runs.cleanup:
        second = runs.subject.sibling(runs.cleanup)
        source, standby = Site(platform, runs.subject.name), Site(platform, second.name)
        sites = TwoSites(source, standby)
        source.succeeds("backup")
        runs.subject.shop.archive("on")
        runs.subject.shop.wait_until_archived()
        standby.follow(source, like=source.name, routers=1)
        standby.succeeds("scale-cluster", servers=3)
        with sites.running(seed=2, hold_seconds=3):
            standby.wait_for(source)
            replace_pod(platform.kube, standby.healthy().primary.pod)
            replace_pod(platform.kube, name_of(platform.kube.routers(standby.name)[0]))
            second.wait_until_healthy()
            sites.assert_read_only(standby)
            standby.wait_for(source)
            for _ in range(2):
                print(f"\nReported {sites.switch()} s without writes, and the clients saw {sites.pauses()[-1]:.1f} s.")
        standby.succeeds("check-cluster")
