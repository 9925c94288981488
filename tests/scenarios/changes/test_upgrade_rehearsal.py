"""Tests that a scratch server of MySQL 9.7 judges the definitions of a cluster of 8.4."""

import pytest

from tests.help.scenarios.platform_run import UNSYNCED
from tests.help.scenarios.shop_writers import Shop
from tests.help.scenarios.two_sites import Site
from tiphys.local.mysql import packages

pytestmark = pytest.mark.variation

VALUES = {"backup_max_age": 0, "allow_outage": True, "measure": False, "accept": "series,operator"}


def test_definition_that_the_new_series_rejects_is_refused(platform, monkeypatch, request):
    def dry_run(version, **more):
        values = VALUES | more
        done = platform.run("upgrade-cluster", cluster="older", version=version, dry_run=True, **values)
        assert not platform.kube.all("innodbclusters", f"tiphys.dev/scratch={done.name}")
        return done.phase, " ".join(done.outputs["summary"].split())

    with monkeypatch.context() as patch:
        patch.setenv(packages.SERIES, "8.4")
        packages.ensure()
    old, *_, new = sorted(mysql.version for mysql in packages.provided())
    platform.succeeds("deploy-cluster", cluster="older", servers=1, routers=0, version=old, mycnf=UNSYNCED)
    request.addfinalizer(lambda: platform.kube.delete("innodbclusters", "older"))
    shop = Shop(platform, "older")
    # LIBRARY is a reserved word since MySQL 9.2. No list in Tiphys has it.
    shop.commit(f"CREATE PROCEDURE {shop.schema}.lend() SELECT 1 AS library")
    phase, summary = dry_run(new)
    assert phase == "Failed" and f"definition: {new} rejects procedure" in summary, summary
    phase, summary = dry_run(new, rehearse=False)
    assert phase == "Succeeded" and "was not checked, because rehearse is false" in summary, summary
    shop.commit(f"DROP PROCEDURE {shop.schema}.lend")
    phase, summary = dry_run(new)
    assert phase == "Succeeded" and "and rejected 0" in summary, summary

    site = Site(platform, "older")
    platform.kube.label("innodbclusters", "older", {"tiphys.dev/protected": "on"})
    shop.commit(f"CREATE TABLE {shop.schema}.counted (id SERIAL PRIMARY KEY)")
    run = platform.submit("upgrade-cluster", cluster="older", version=new, **VALUES)
    site.wait_for_form(run)
    shop.commit(f"INSERT INTO {shop.schema}.counted VALUES ()")
    log = " ".join(platform.logs(site.approve(run)).split())
    assert "no definition has changed since the approved rehearsal" in log


def test_advice_removes_a_setting_that_the_new_series_lacks(platform, monkeypatch, request):
    def dry_run():
        return platform.run("upgrade-cluster", cluster="dated", version=new, dry_run=True, rehearse=False, **VALUES)

    with monkeypatch.context() as patch:
        patch.setenv(packages.SERIES, "8.4")
        packages.ensure()
    old, *_, new = sorted(mysql.version for mysql in packages.provided())
    mycnf = "temptable_use_mmap=ON; mysql_native_password=ON"
    platform.succeeds("deploy-cluster", cluster="dated", servers=1, routers=0, version=old, mycnf=mycnf)
    request.addfinalizer(lambda: platform.kube.delete("innodbclusters", "dated"))
    [cure] = dry_run().next
    assert cure["runbook"] == "set-config" and platform.follow(cure).phase == "Succeeded"
    assert dry_run().phase == "Succeeded"
