"""Tests of upgrade-cluster on the local platform, under write load."""

import pytest

from tests.help.scenarios.cluster_health import wait_until_healthy
from tests.help.scenarios.platform_run import Platform, older_version
from tiphys.local.mysql.packages import find


@pytest.mark.soak
def test_upgrade_updates_all_servers_and_routers_without_losing_writes(platform: Platform, demo: str) -> None:
    wait_until_healthy(platform, demo)
    kube, new = platform.kube, find().version
    before = {pod["metadata"]["name"]: pod["metadata"]["uid"] for pod in kube.servers(demo)}
    done = platform.succeeds("upgrade-cluster", cluster=demo, version=new, backup_max_age=0)
    assert (done.outputs["old-version"], done.outputs["version"]) == (older_version(), new)
    assert set(done.outputs["upgraded"].split(",")) == set(before) and done.outputs["lost-writes"] == "0"
    servers = kube.servers(demo)
    assert all(pod["metadata"]["uid"] != before[pod["metadata"]["name"]] for pod in servers)
    images = {container["image"] for pod in (*servers, *kube.routers(demo)) for container in pod["spec"]["containers"]}
    assert {image.rpartition(":")[2] for image in images if "community" in image} == {new}
    wait_until_healthy(platform, demo)
