"""Tests of set-topology on the local platform."""

from collections.abc import Iterator

import pytest

from tests.help.scenarios.cluster_health import topology, wait_until_healthy
from tests.help.scenarios.platform_run import Platform, wait_for


@pytest.fixture
def plain(platform: Platform) -> Iterator[str]:
    """Deploy a cluster without a ClusterSet, because a ClusterSet does not allow multi-primary mode."""
    platform.deploy_as_9_1("plain", servers=3, routers=1)
    yield "plain"
    platform.kube.delete("innodbclusters", "plain")
    wait_for(lambda: not platform.kube.find("innodbclusters", "plain"), "the cluster to be deleted")


@pytest.mark.soak
def test_multi_primary_mode_is_reverted_after_its_lifetime(platform: Platform, plain: str) -> None:
    before = wait_until_healthy(platform, plain).primary
    assert before is not None
    name = platform.submit("set-topology", cluster=plain, mode="multi-primary", lifetime="5 seconds")
    wait_for(
        lambda: {member.role for member in topology(platform, plain).members} == {"PRIMARY"},
        "all members to be primaries",
    )
    done = platform.ended(name)
    assert done.phase == "Succeeded", platform.logs(done)
    assert done.outputs["mode"] == "multi-primary" and len(done.outputs["primaries"].split(",")) == 3
    after = wait_until_healthy(platform, plain)
    assert after.primary == before and [member.role for member in after.members].count("PRIMARY") == 1
