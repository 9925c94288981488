"""upgrade-cluster on the whole local platform, under clients that write."""

from __future__ import annotations

import pytest
from platform_run import Platform, older_version
from whole_cluster import until_whole

from tiphys.local.mysql.packages import find


@pytest.mark.soak
def test_every_server_and_router_gets_the_version_and_no_write_is_lost(platform: Platform, demo: str) -> None:
    until_whole(platform, demo)
    kube, new = platform.kube, find().version
    before = {pod["metadata"]["name"]: pod["metadata"]["uid"] for pod in kube.servers(demo)}
    done = platform.succeeds("upgrade-cluster", cluster=demo, version=new, backup_max_age=0)
    assert (done.outputs["old-version"], done.outputs["version"]) == (older_version(), new)
    assert set(done.outputs["upgraded"].split(",")) == set(before) and done.outputs["lost-writes"] == "0"
    servers = kube.servers(demo)
    assert all(pod["metadata"]["uid"] != before[pod["metadata"]["name"]] for pod in servers)
    images = {one["image"] for pod in (*servers, *kube.routers(demo)) for one in pod["spec"]["containers"]}
    assert {image.rpartition(":")[2] for image in images if "community" in image} == {new}
    until_whole(platform, demo)
