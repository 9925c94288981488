"""A cluster and its standby, which share a platform and its bucket."""

import secrets

import pytest

from tests.help.scenarios.platform_run import UNSYNCED
from tests.help.scenarios.shop_writers import Shop
from tests.help.scenarios.two_sites import Site, TwoSites


@pytest.fixture
def new_sites(platform):
    prefix = f"s{secrets.token_hex(2)}"

    def create(*statements, method="tiphys", source_servers=1, servers=1, backups="off", **parameters):
        """`statements` run before the backup."""
        first, second = Site(platform, f"{prefix}-a"), Site(platform, f"{prefix}-b")
        first.succeeds(
            "deploy-cluster", servers=source_servers, routers=1, mycnf=UNSYNCED, join_guard="off", backups=backups
        )
        sites = TwoSites(first, second)
        first.sql("DO 0", *statements)
        first.succeeds("backup", method=method)
        shop = Shop(platform, first.name)
        shop.archive("on")
        shop.wait_until_archived()
        second.follow(first, servers=servers, routers=1, **parameters)
        return sites

    yield create
    for cluster in platform.kube.clusters():
        if cluster.name.startswith(prefix):
            platform.kube.delete("innodbclusters", cluster.name)
