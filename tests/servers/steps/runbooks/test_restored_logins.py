"""Tests that an application can log in after a restore, by following the advice on a real group."""

import shlex
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from steps.backups.catalog.listing import read_catalog
from steps.backups.dump_format.server_schema import Selection
from steps.backups.loading.rows import Target
from steps.backups.restore_role import RestoreRole
from steps.backups.restoring.load import RestoreOutputs
from steps.clients.s3.bucket import Bucket
from steps.cluster.health.application_logins import check_logins
from steps.cluster.model.application_account import ACCOUNT
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.removed_logins import ANNOTATION
from steps.cluster.state.waiting import read_cluster
from steps.core import advice
from steps.core.timestamps import format_time
from steps.runbooks.restore import passwords
from steps.runbooks.restore import step as restore_step
from steps.runbooks.restore.next_steps import conclude
from steps.runbooks.restore.passwords import RestoredLogins, is_from_elsewhere
from tests.help.backups.binlogs import sql
from tests.help.cluster.group_cluster import kube as kube  # Imported as a pytest fixture.
from tests.help.cluster.group_cluster import place as place  # Imported as a pytest fixture.
from tests.help.cluster.group_steps import SECRET, backup, login, run
from tests.help.killing import Killed
from tests.help.local.apiserver import object_of
from tests.help.mysql.group import ROOT, as_new
from tests.help.mysql.locked_login import can_log_in
from tests.help.mysql.login import login_as


@pytest.fixture(autouse=True)
def shop(group, kube, bucket, monkeypatch):
    operator = {"clusterAdminUsername": ROOT.user, "clusterAdminPassword": ROOT.password}
    kube.create("secrets", object_of("Secret", "demo-privsecrets", stringData=operator))
    monkeypatch.setattr(Bucket, "from_environment", lambda connections: bucket)
    monkeypatch.setattr(Bucket, "close", lambda self: None)
    if kube.find("pods", "demo-reports-0"):
        kube.delete("pods", "demo-reports-0", grace_seconds=0)  # A removal fails while a read replica is down.
    run("create-database", database="shop")
    sql(group[0], "CREATE TABLE shop.t (id INT PRIMARY KEY)")
    yield
    forget_removals(kube)
    as_new(group[0])
    for secret in kube.all("secrets"):
        if secret["metadata"]["name"] != "demo-secret":
            kube.delete("secrets", secret["metadata"]["name"])


def follow(entry):
    return run(entry.runbook, **entry.parameters)


def forget_removals(kube):
    kube.annotate("innodbclusters", "demo", {ANNOTATION: None})


def run_printed_sql(server, entry):
    sql(server, *shlex.split(entry.manual.splitlines()[1])[-1].split("; "))


def findings(kube):
    return check_logins(kube, read_cluster(ClusterHandle(kube, "demo", ROOT)), ROOT, 5)


def conclude_replay(kube, primary, role, *, is_from_elsewhere=False):
    cluster = ClusterHandle(kube, "demo")
    restored = RestoredLogins(cluster, role, is_from_elsewhere=is_from_elsewhere)
    outputs = RestoreOutputs("b", 0, 0.0, 0.0, "", "", "", "", "", "", members_online=3)
    advice.take_offered()
    conclude(cluster, Target(primary.address, ROOT), outputs, restored, is_new=True, has_replayed=True)
    return advice.take_offered()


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
    assert login(kube) == in_pods and can_log_in(primary.address, in_pods)
    assert not can_log_in(primary.address, discarded) and not findings(kube)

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
    assert [can_log_in(group[0].address, each) for each in (login(kube), earlier)] == [is_used, False]


@pytest.mark.variation
@pytest.mark.parametrize("role", [RestoreRole.COPY, RestoreRole.STANDBY])
def test_second_password_of_a_clone_or_a_replay_ends_except_on_a_standby(group, kube, role):
    sql(group[0], "ALTER USER shop IDENTIFIED BY 'leaked' RETAIN CURRENT PASSWORD")
    sql(group[0], "ALTER USER shop IDENTIFIED BY 'leaked too' RETAIN CURRENT PASSWORD")
    conclude_replay(kube, group[0], role)
    logins = [login(kube), login_as("shop", "leaked"), login_as("shop", "leaked too")]
    is_standby = role is RestoreRole.STANDBY
    assert [can_log_in(group[0].address, each) for each in logins] == [not is_standby, is_standby, is_standby]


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
    created, _ = follow(create)
    assert can_log_in(group[0].address, login(kube, created.secret))
    assert sql(group[0], "SHOW GRANTS FOR `a.b`") == grants and not findings(kube)


@pytest.mark.variation
def test_only_schemas_of_others_cause_skipped_accounts(group, kube, bucket):
    name = backup(kube, bucket)
    for _ in range(2):
        sql(group[0], "DROP USER shop")
        outputs, (drop,) = run("restore", backup=name, replace=True)
        assert (outputs.accounts_created, outputs.accounts_skipped) == ("'shop'@'%'", "")
    run_printed_sql(group[0], drop)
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


@pytest.mark.slow
def test_restore_does_not_revive_a_removed_login(group, kube, bucket):
    removed, name = login(kube), backup(kube, bucket)
    run("create-database", database="shop", remove=True)
    outputs, (drop, _) = run("restore", backup=name, replace=True)
    assert outputs.verdict == "complete" and "These logins are locked: shop." in outputs.summary
    assert not can_log_in(group[0].address, removed)
    follow(drop)
    assert not sql(group[0], "SELECT 1 FROM mysql.user WHERE user = 'shop'")


@pytest.mark.variation
def test_login_whose_secret_is_gone_returns_only_with_a_new_password(group, kube, bucket):
    """The Secret is gone after delete-cluster, and after a removal that was not recorded."""
    earlier, name = login(kube), backup(kube, bucket)
    kube.delete("secrets", SECRET)
    sql(group[0], "DROP SCHEMA shop", "DROP USER shop")
    _, (create,) = run("restore", backup=name, role="successor")
    assert not can_log_in(group[0].address, earlier)
    follow(create)
    assert (
        can_log_in(group[0].address, login(kube)) and not can_log_in(group[0].address, earlier) and not findings(kube)
    )


@pytest.mark.variation
def test_killed_restore_revives_no_password(group, kube, bucket, monkeypatch):
    run("create-database", database="shop", access="read", user="`o'neil`", secret="reports")
    ended, name = [login(kube), login(kube, "reports")], backup(kube, bucket)
    run("rotate-credentials", secret=SECRET)
    run("create-database", database="shop", user="`o'neil`", remove=True)
    sql(group[0], "DROP SCHEMA shop", "DROP USER shop")

    def die(*_):
        raise Killed

    monkeypatch.setattr(restore_step.RestoreRun, "_finish", die)
    with pytest.raises(Killed):
        run("restore", backup=name)
    assert [can_log_in(group[0].address, each) for each in [*ended, login(kube)]] == [False, False, True]


@pytest.mark.variation
@pytest.mark.parametrize("role", ["successor", "copy"])
def test_only_a_successor_at_another_site_keeps_the_passwords_of_the_backup(group, kube, bucket, monkeypatch, role):
    expired, removed = (
        login(kube, run("create-database", database="shop", user=user, ttl="1h")[0].secret)
        for user in ("expired", "removed")
    )
    sql(group[0], """ALTER USER expired ATTRIBUTE '{"tiphys": {"expires": "2020-01-01T00:00:00+00:00"}}'""")
    application, name = login(kube), backup(kube, bucket)
    run("create-database", database="shop", user="removed", remove=True)
    for secret in (SECRET, "demo-expired-db"):
        kube.delete("secrets", secret)
    sql(group[0], "DROP SCHEMA shop", "DROP USER shop, expired")
    monkeypatch.setattr(restore_step, "is_from_elsewhere", lambda *_: True)
    _, offered = run("restore", backup=name, role=role)
    assert can_log_in(group[0].address, application) == (role == "successor")
    for entry in (each for each in offered if each.manual):
        run_printed_sql(group[0], entry)
    assert [can_log_in(group[0].address, each) for each in (application, expired, removed)] == [True, False, False]


@pytest.mark.variation
def test_site_is_recognized_by_its_namespace_its_id_and_its_age(kube, bucket, monkeypatch):
    name = backup(kube, bucket)
    ours = replace(next(each for each in read_catalog(bucket).backups if each.name == name), owner="a" * 12)
    monkeypatch.setattr(passwords, "installation_id", lambda: "a" * 12)
    assert not is_from_elsewhere(kube, ours) and not is_from_elsewhere(kube, replace(ours, owner=""))
    for difference in [{"owner": "b" * 12}, {"namespace": "other"}, {"end": ours.end - timedelta(days=1)}]:
        assert is_from_elsewhere(kube, replace(ours, **difference))


@pytest.mark.variation
def test_login_without_a_secret_is_locked_after_a_clone_or_a_replay(group, kube):
    earlier = login(kube)
    sql(group[0], "ALTER USER shop IDENTIFIED BY 'second' RETAIN CURRENT PASSWORD")
    kube.delete("secrets", SECRET)
    offered = conclude_replay(kube, group[0], RestoreRole.SUCCESSOR)
    assert not can_log_in(group[0].address, earlier)
    follow(*offered)
    logins = [login(kube), earlier, login_as("shop", "second")]
    assert [can_log_in(group[0].address, each) for each in logins] == [True, False, False]


@pytest.mark.variation
def test_login_of_an_excluded_schema_gets_its_secret_and_can_be_unlocked(group, kube, bucket):
    run("create-database", database="cache")
    name = backup(kube, bucket, Selection(exclude=("cache",)))
    sql(group[0], "DROP SCHEMA shop", "DROP SCHEMA cache", "DROP USER shop, cache")
    outputs, (unlock,) = run("restore", backup=name)
    assert outputs.rejected_secrets == "demo-cache-db"
    run_printed_sql(group[0], unlock)
    assert can_log_in(group[0].address, login(kube, "demo-cache-db"))


@pytest.mark.variation
@pytest.mark.parametrize("owner", ["demo/shop", "source/shop"])
def test_password_of_a_lowered_login_does_not_open_its_former_rights(group, kube, bucket, monkeypatch, owner):
    as_owner, name = login(kube), backup(kube, bucket)
    run("create-database", database="shop", remove=True)
    later = format_time(datetime.now(UTC) + timedelta(minutes=1))
    monkeypatch.setattr("tiphys.local.apiserver.metadata.now", lambda: later)
    run("create-database", database="shop", user="shop", access="read")
    as_reader = login(kube)
    kube.annotate("secrets", SECRET, {ACCOUNT: owner})
    forget_removals(kube)
    sql(group[0], "DROP SCHEMA shop", "DROP USER shop")
    outputs, _ = run("restore", backup=name)
    assert "These logins have no usable password: shop." in outputs.summary
    assert [can_log_in(group[0].address, each) for each in (as_owner, as_reader)] == [False, False]
