"""Tests that an application can log in after a restore, by following the advice on a real group."""

import shlex

import pytest

from steps.backups.loading.rows import Target
from steps.backups.restoring.load import RestoreOutputs
from steps.clients.s3.bucket import Bucket
from steps.cluster.health.application_logins import check_logins
from steps.cluster.model.application_account import ACCOUNT
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.state.waiting import read_cluster
from steps.core import advice
from steps.core.step_result import RUNBOOK
from steps.runbooks.restore.next_steps import conclude
from tests.help.backups.binlogs import sql
from tests.help.cluster.group_cluster import kube as kube  # Imported as a pytest fixture.
from tests.help.cluster.group_cluster import place as place  # Imported as a pytest fixture.
from tests.help.cluster.group_steps import SECRET, backup, login, run
from tests.help.local.apiserver import object_of
from tests.help.mysql.group import ROOT, as_new
from tests.help.mysql.login import login_as
from tests.help.mysql.login_loop import accepts


@pytest.fixture(autouse=True)
def shop(group, kube, bucket, monkeypatch):
    operator = {"clusterAdminUsername": ROOT.user, "clusterAdminPassword": ROOT.password}
    kube.create("secrets", object_of("Secret", "demo-privsecrets", stringData=operator))
    monkeypatch.setattr(Bucket, "from_environment", lambda connections: bucket)
    monkeypatch.setattr(Bucket, "close", lambda self: None)
    run("create-database", database="shop")
    sql(group[0], "CREATE TABLE shop.t (id INT PRIMARY KEY)")
    yield
    as_new(group[0])
    for secret in kube.all("secrets"):
        if secret["metadata"]["name"] != "demo-secret":
            kube.delete("secrets", secret["metadata"]["name"])


def follow(entry):
    return run(entry.runbook, **entry.parameters)


def findings(kube):
    return check_logins(kube, read_cluster(ClusterHandle(kube, "demo", ROOT)), ROOT, 5)


@pytest.mark.slow
def test_restore_does_not_revive_a_discarded_password(group, kube, bucket):
    primary, discarded, name = group[0], login(kube), backup(kube, bucket)
    run("rotate-credentials", secret=SECRET)
    (finding,) = findings(kube)
    follow(*finding.advice)
    in_pods = login(kube)
    sql(primary, "DROP SCHEMA shop", "DROP USER shop")
    outputs, offered = run("restore", backup=name)
    assert (outputs.rejected_secrets, outputs.accounts_created, offered) == ("", "'shop'@'%'", [])
    assert login(kube) == in_pods and accepts(primary.address, in_pods)
    assert not accepts(primary.address, discarded) and not findings(kube)

    sql(primary, "ALTER USER shop IDENTIFIED BY 'changed after a leak'")
    assert findings(kube)[0].advice[0].parameters["trust"] == "server"


@pytest.mark.variation
@pytest.mark.parametrize(("owner", "is_used"), [("source/shop", True), ("source/another_user", False)])
def test_copy_under_another_name_gets_the_password_in_the_secret_of_its_source(group, kube, bucket, owner, is_used):
    earlier, name = login(kube), backup(kube, bucket)
    follow(run("rotate-credentials", secret=SECRET)[1][0])
    kube.annotate("secrets", SECRET, {ACCOUNT: owner})
    sql(group[0], "DROP SCHEMA shop", "DROP USER shop")
    run("restore", backup=name)
    assert [accepts(group[0].address, each) for each in (login(kube), earlier)] == [is_used, not is_used]


@pytest.mark.variation
@pytest.mark.parametrize("runbook", ["restore", "create-standby"])
def test_second_password_of_a_clone_or_a_replay_ends_except_on_a_standby(group, kube, monkeypatch, runbook):
    sql(group[0], "ALTER USER shop IDENTIFIED BY 'leaked' RETAIN CURRENT PASSWORD")
    sql(group[0], "ALTER USER shop IDENTIFIED BY 'leaked too' RETAIN CURRENT PASSWORD")
    monkeypatch.setenv(RUNBOOK, runbook)
    outputs = RestoreOutputs("b", 0, 0.0, 0.0, "", "", "", "", "", "", members_online=3)
    conclude(ClusterHandle(kube, "demo"), Target(group[0].address, ROOT), outputs, is_new=False, has_replayed=True)
    logins = [login(kube), login_as("shop", "leaked"), login_as("shop", "leaked too")]
    is_standby = runbook == "create-standby"
    assert [accepts(group[0].address, each) for each in logins] == [not is_standby, is_standby, is_standby]


@pytest.mark.variation
def test_account_without_a_secret_gets_one_with_the_same_access(group, kube, bucket):
    run("create-database", database="shop", access="read", user="`a.b`", secret="reports")
    name, grants = backup(kube, bucket), sql(group[0], "SHOW GRANTS FOR `a.b`")
    run("create-database", database="shop", access="write")
    kube.delete("secrets", "reports")
    sql(group[0], "DROP SCHEMA shop", "DROP USER shop, shop_write, `a.b`")
    outputs, (delete, create) = run("restore", backup=name)
    assert outputs.rejected_secrets == "demo-shop-write-db"
    assert delete.manual.endswith("kubectl delete secret demo-shop-write-db -n tiphys")
    kube.delete("secrets", "demo-shop-write-db")
    created, (discard,) = follow(create)
    follow(discard)
    assert accepts(group[0].address, login(kube, created.secret))
    assert sql(group[0], "SHOW GRANTS FOR `a.b`") == grants and not findings(kube)


@pytest.mark.variation
def test_only_schemas_of_others_cause_skipped_accounts(group, kube, bucket):
    name = backup(kube, bucket)
    for _ in range(2):
        sql(group[0], "DROP USER shop")
        outputs, (drop,) = run("restore", backup=name, replace=True)
        assert (outputs.accounts_created, outputs.accounts_skipped) == ("'shop'@'%'", "")
    sql(group[0], *shlex.split(drop.manual.splitlines()[1])[-1].split("; "))
    assert (outputs.aside,) not in sql(group[0], "SHOW DATABASES") and drop.risk is advice.Risk.DATA_LOSS
    sql(group[0], "DROP USER shop", "CREATE SCHEMA crm")
    outputs, _ = run("restore", backup=name, replace=True)
    assert (outputs.accounts_created, outputs.accounts_skipped) == ("", "'shop'@'%'")


@pytest.mark.variation
def test_restore_names_a_program_that_calls_a_missing_function(group, kube, bucket):
    sql(group[0], "CREATE PROCEDURE shop.p() DO gone()")
    name = backup(kube, bucket)
    sql(group[0], "DROP SCHEMA shop")
    _, (warning,) = run("restore", backup=name)
    assert "lacks GONE(), so these fail when they run: procedure shop.p" in warning.reason
