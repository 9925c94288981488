"""Runs the manual of create-database on the local platform, with a real Router and a restored copy."""

import re

import pytest

from steps.clients.mysql.connection import ROUTER_RW_PORT, query, session
from steps.core.errors import StepError
from tests.help import PROJECT
from tests.help.advice import parse_command
from tests.help.mysql.login import login_as
from tests.help.scenarios.platform_run import UNSYNCED
from tests.help.scenarios.shop_writers import connect

pytestmark = [pytest.mark.soak, pytest.mark.both_versions, pytest.mark.timeout(1800)]


def sql(platform, cluster, secret, statement):
    values = platform.kube.secret(secret)
    login = login_as(values["user"], values["password"])
    with session(platform.kube.service_address(cluster), ROUTER_RW_PORT, login, database=values["database"]) as client:
        return query(client, statement)


def test_manual_and_restored_copy(platform, request):
    platform.succeeds(
        "deploy-cluster", cluster="apps", servers=1, routers=0, mycnf=f"{UNSYNCED};lower_case_table_names=1"
    )
    request.addfinalizer(lambda: platform.kube.delete("innodbclusters", "apps"))
    refused = platform.run("create-database", cluster="apps", database="shop")
    assert refused.phase == "Failed" and platform.follow(refused.next[0]).phase == "Succeeded"
    with connect(platform, "apps") as connection:
        query(connection, "INSTALL COMPONENT 'file://component_validate_password'")
        query(connection, "SET GLOBAL validate_password.policy = STRONG")
    manual = (PROJECT / "docs/create-database.md").read_text().replace("shop", "apps").replace("sales", "shop")
    for command in re.findall(r"^    (tiphys .*)", manual, re.MULTILINE):
        _, run = parse_command(command.replace("-n orders", "-n tiphys"))
        done = platform.succeeds(run.runbook, **run.parameters)
        print(done.outputs.get("summary"), done.next, flush=True)
        assert platform.kube.secret("apps-shop-db")["password"] not in f"{platform.logs(done)} {done.workflow}"
    sql(platform, "apps", "apps-shop-db", "CREATE TABLE t (id INT PRIMARY KEY)")
    sql(platform, "apps", "apps-shop-db", "CREATE TRIGGER g BEFORE INSERT ON t FOR EACH ROW DO 0")
    assert sql(platform, "apps", "apps-shop-read-db", "TABLE t") == []
    again = platform.succeeds("create-database", cluster="apps", database="SHOP")
    assert "Nothing was changed" in again.outputs["summary"]

    platform.succeeds("backup", cluster="apps")
    platform.succeeds("restore", cluster="apps2", backup="latest", from_cluster="apps", create="true", routers=1)
    request.addfinalizer(lambda: platform.kube.delete("innodbclusters", "apps2"))
    done = platform.succeeds("create-database", cluster="apps2", database="shop")
    assert platform.follow(done.next[0]).phase == "Succeeded"
    assert sql(platform, "apps2", "apps2-shop-db", "TABLE t") == sql(platform, "apps", "apps-shop-db", "TABLE t")
    with pytest.raises(StepError, match="denied"):
        sql(platform, "apps2", "apps-shop-db", "TABLE t")
