"""Tests that a new cluster does not revive a removed login, whether it replays binlogs or clones a backup."""

import base64
import os

import pytest

from steps.backups.encryption import SECRET
from tests.help.backups.keys import retire_key
from tests.help.local.apiserver import object_of
from tests.help.mysql.locked_login import can_log_in
from tests.help.mysql.login import login_as
from tests.help.scenarios.cluster_health import topology
from tests.help.scenarios.platform_run import UNSYNCED
from tests.help.scenarios.shop_writers import Shop

pytestmark = [pytest.mark.variation, pytest.mark.timeout(1800)]
SOURCE = "leavers"


@pytest.fixture(scope="module")
def shop(platform):
    key = {"key": base64.b64encode(os.urandom(32)).decode()}
    platform.kube.create("secrets", object_of("Secret", SECRET, stringData=key))
    platform.succeeds("deploy-cluster", cluster=SOURCE, servers=1, routers=1, mycnf=UNSYNCED)
    shop = Shop(platform, SOURCE)
    shop.archive("on")
    yield shop
    shop.archive("off")
    platform.kube.delete("innodbclusters", SOURCE)
    retire_key(platform.kube)


@pytest.mark.parametrize("method", ["tiphys", "physical"])
def test_recovery_to_before_a_removal_locks_the_login(platform, shop, method, request):
    def create(user):
        secret = platform.succeeds("create-database", cluster=SOURCE, database=shop.schema, user=user).outputs["secret"]
        return login_as(user, platform.kube.secret(secret)["password"])

    application, in_backup = create(f"app_{method}"), create(f"early_{method}")
    backup = platform.succeeds("backup", cluster=SOURCE, method=method).outputs["backup"]
    in_archive = create(f"late_{method}")
    shop.commit(f"CREATE TABLE {shop.schema}.{method} (id INT PRIMARY KEY)")
    target = shop.find_statement(method, "CREATE")["gtid"]
    for login in (in_backup, in_archive):
        platform.succeeds("create-database", cluster=SOURCE, database=shop.schema, user=login.user, remove="true")

    copy = f"leavers-{method}"
    request.addfinalizer(lambda: platform.kube.delete("innodbclusters", copy))
    done = platform.succeeds("restore", cluster=copy, create="true", like="backup", backup=backup, before_gtid=target)
    address = topology(platform, copy).primary.address
    assert [can_log_in(address, each) for each in (application, in_backup, in_archive)] == [True, False, False]
    assert f"locked: {in_backup.user}, {in_archive.user}." in done.outputs["summary"]
    (unlock,) = [entry for entry in done.next if entry.get("parameters", {}).get("user") == in_backup.user]
    assert platform.follow(unlock).phase == "Succeeded" and not can_log_in(address, in_backup)
