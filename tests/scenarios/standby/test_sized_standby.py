"""A standby with its own size, class and profile, from a physical backup."""

import pytest

pytestmark = [pytest.mark.variation, pytest.mark.timeout(1800)]


def test_standby_gets_the_size_that_its_plan_names(platform, backup_key, new_sites):
    size = {"memory": "2Gi", "storage_class": "other", "profile": "restricted", "like": "backup"}
    sites = new_sites(method="physical", **size)
    sites.standby.wait_for(sites.primary)
    assert sites.standby.sql("SELECT @@innodb_buffer_pool_size >> 20") == [(640,)]
    [router] = platform.kube.routers(sites.standby.name)
    assert router["spec"]["securityContext"]["seccompProfile"] == {"type": "RuntimeDefault"}
    assert router["spec"]["containers"][0]["resources"]["limits"]["memory"] == "1Gi"

    another = {"cluster": "another", "from_cluster": sites.primary.name, "dry_run": "true", **size}
    plan = platform.succeeds("create-standby", **another).outputs["summary"]
    assert "storage class other, buffer pool 640M" in " ".join(plan.split())
    assert "set memory to at least" in platform.logs(platform.run("create-standby", **another | {"memory": "1Gi"}))
