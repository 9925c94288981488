"""set-topology on the whole local platform: every member takes writes for a while, and then one alone again."""

from __future__ import annotations

import pytest
from platform_run import Platform
from test_failover_drill import eventually
from whole_cluster import topology, until_whole


@pytest.mark.soak
def test_every_member_is_a_primary_until_the_lifetime_is_over(platform: Platform, demo: str) -> None:
    before = until_whole(platform, demo).primary
    assert before is not None
    name = platform.submit("set-topology", cluster=demo, mode="multi-primary", lifetime="5 seconds")
    eventually("all are primaries", lambda: {one.role for one in topology(platform, demo).members} == {"PRIMARY"})
    done = platform.ended(name)
    assert done.phase == "Succeeded", platform.logs(done)
    assert done.outputs["mode"] == "multi-primary" and len(done.outputs["primaries"].split(",")) == 3
    after = until_whole(platform, demo)
    assert after.primary == before and [one.role for one in after.members].count("PRIMARY") == 1
