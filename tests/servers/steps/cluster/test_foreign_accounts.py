"""Tests that a copy does not accept the passwords of its source's operator and Routers."""

from dataclasses import replace

import mysql.connector
import pytest

from steps.backups.catalog.listing import read_catalog
from steps.backups.comparison.inventory import compare_accounts
from steps.backups.dump_format import server_schema
from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.metadata import read_plan
from steps.backups.dump_format.source import S3Source
from steps.backups.loading.rows import Target
from steps.backups.physical.seeding import recipient
from steps.backups.restoring.load import restore_from
from steps.clients.mysql.connection import query, session
from steps.clients.s3.settings import Settings
from steps.cluster.health.accounts import check_accounts
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.operations.mysqlbackup import new_mysqlbackup
from steps.cluster.state.operator.accounts import create_admin_statements, names_in_secrets, revoke_foreign_access
from steps.orchestration.verification.compare import CompareOptions
from steps.orchestration.verification.content import compare_names
from steps.runbooks.backup.operator import backup as operator_backup
from steps.runbooks.verify_backup.replay import check_archive
from tests.help.backups.binlogs import sql
from tests.help.backups.server import alone
from tests.help.local.apiserver import object_of
from tests.help.mysql.group import REPLICATION, ROOT
from tests.help.mysql.login import login_as

SOURCE = ("mysqladmin-SjnfUeNLKR", "mysqlrouter-jYgOdCxzqn")
OWN = ("mysqladmin-0wnAdmin00", "mysqlrouter-0wnRouter0")
SHELL = "mysql_innodb_cs_3e8"
SIMILAR = ["mysqladmin-reports", "mysqlrouter-2", "mysql_innodb_cluster_reports", "mysql_router_stats"]
LOOKALIKE = "mysqladmin-reporting1"


def create(server, *users, password="source"):
    sql(server, *(f"CREATE USER `{user}` IDENTIFIED BY '{password}'" for user in users))


def as_operator(server, names, password="source"):
    """Create the accounts that operator 9.3 creates, and let root grant PROXY as it can in the operator's clusters."""
    with mysql.connector.connect(unix_socket=str(server.folder / "s"), user="root", use_pure=True) as connection:
        query(connection, "SET sql_log_bin = 0")
        query(connection, "GRANT PROXY ON ''@'' TO root@'%' WITH GRANT OPTION")
    admin, router = names
    create(server, admin, router, password=password)
    sql(server, *create_admin_statements(admin), f"GRANT SELECT, EXECUTE ON {recipient.METADATA}.* TO `{router}`")


def accepted(server, *users):
    return [user for user in users if recipient.accepts(server.address, login_as(user, "source"))]


def restore(source, name, copy):
    dump = S3Source(source.bucket, backup_prefix(name))
    restore_from(dump, Target(copy.address, ROOT), name=name, only=[], take_gtids=True, invisible_key=True)
    return dump


def back_up_as_earlier_release(source, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(server_schema, "is_internal", lambda user, _: user.startswith("mysql."))
        return source.back_up()


@pytest.fixture
def shop(source, copy):
    """A source and an empty copy, each with the accounts of its own operator."""
    as_operator(source.primary, SOURCE)
    create(source.primary, SHELL, "mysqlbackup", *SIMILAR, LOOKALIKE)
    as_operator(copy, OWN, "own")
    create(copy, SHELL, password="own")
    sql(copy, f"DROP USER IF EXISTS {REPLICATION.user}")
    return source


@pytest.fixture(scope="module")
def secrets(kube):
    for name, values in {
        "privsecrets": {"clusterAdminUsername": OWN[0]},
        "router": {"routerUsername": OWN[1]},
        "backup": {"backupUsername": "mysqlbackup", "backupPassword": "own"},
    }.items():
        kube.create("secrets", object_of("Secret", f"demo-{name}", stringData=values))
    return kube


@pytest.mark.quick_cases("True")
@pytest.mark.parametrize("recorded", [True, False])
def test_restore_and_replay_omit_only_the_operators_accounts_and_verify(shop, copy, monkeypatch, recorded):
    name = shop.back_up(operator_accounts=SOURCE) if recorded else back_up_as_earlier_release(shop, monkeypatch)
    dump = restore(shop, name, copy)
    plan = read_plan(dump)
    assert (plan.settings.operator_accounts, SOURCE[0] in plan.users) == ((SOURCE, False) if recorded else ((), True))
    with Target(copy.address, ROOT).session() as connection:
        assert not [counts.bad for counts in compare_names(connection, plan, dump) if counts.bad]
        assert compare_accounts(connection, plan, [ROOT.user]) == []
    shop.commit(f"DROP USER `{SOURCE[1]}`", f"CREATE USER `{SOURCE[1]}` IDENTIFIED BY 'source'")
    shop.commit("SET gtid_next = 'AUTOMATIC:mysqlsh'", f"ALTER USER {SHELL} IDENTIFIED BY 'source'")
    shop.commit(f"GRANT SELECT ON app.* TO `{LOOKALIKE}`")
    (backup,) = read_catalog(shop.bucket).latest(shop.name, "tiphys")
    with shop.archiving():
        found = check_archive(
            shop.bucket, backup, Target(copy.address, ROOT), lambda: (shop.addresses, ROOT), CompareOptions()
        )
    assert found.comparison.snapshots and not found.problem and not found.comparison.differences, found
    expected = [*SIMILAR, LOOKALIKE] if recorded else SIMILAR
    assert accepted(copy, *SOURCE, SHELL, "mysqlbackup", *SIMILAR, LOOKALIKE) == expected


@pytest.mark.variation
def test_new_backup_of_an_exposed_copy_does_not_pass_the_accounts_on(shop, copy):
    as_operator(shop.primary, ("mysqladmin-EarlierOne", "mysqlrouter-EarlierOne"))
    restore(shop, shop.back_up(operator_accounts=SOURCE), copy)
    assert accepted(copy, "mysqladmin-EarlierOne", "mysqlrouter-EarlierOne", LOOKALIKE) == [LOOKALIKE]


def test_check_reports_accounts_that_an_earlier_release_restored(shop, copy, secrets, monkeypatch):
    topology = alone(copy.address)
    assert not check_accounts(secrets, topology, ROOT, 30)
    monkeypatch.setattr("steps.backups.loading.objects.is_internal", lambda user, _: False)
    restore(shop, back_up_as_earlier_release(shop, monkeypatch), copy)
    assert accepted(copy, *SOURCE) == list(SOURCE)
    (finding,) = check_accounts(secrets, topology, ROOT, 30)
    assert finding.severity == "warning"
    sql(copy, finding.run.partition("run: ")[2])
    assert accepted(copy, *SOURCE, LOOKALIKE) == [LOOKALIKE]
    assert not check_accounts(secrets, topology, ROOT, 30)
    assert not check_accounts(secrets, replace(topology, cluster="no-secrets"), ROOT, 30)


@pytest.mark.variation
@pytest.mark.parametrize("earlier", [SOURCE, ("mysqladmin", "mysqlrouter")])
def test_copy_of_data_files_rejects_the_earlier_passwords(source, secrets, earlier):
    server, generated = source.primary, [SHELL, "mysql_innodb_cluster_1001", "mysql_router1_a1b2c3d", "tiphys_binlogs"]
    as_operator(server, earlier)
    sql(server, "DROP USER tiphys_binlogs")
    create(server, *generated, "mysqlbackup", "mysql_innodb_cluster_1000", *SIMILAR, LOOKALIKE)
    operator = login_as(OWN[0], "own")
    with session(server.address, 3306, ROOT) as connection:
        recipient.admit_operator(connection, operator)
    sql(
        server,
        f"CREATE SCHEMA {recipient.METADATA}",
        *(
            f"CREATE TABLE {recipient.METADATA}.{table} (id INT PRIMARY KEY, attributes JSON)"
            for table in ("instances", "clusters", "routers")
        ),
        f"INSERT INTO {recipient.METADATA}.instances"
        " VALUES (1, JSON_OBJECT('recoveryAccountUser', 'mysql_innodb_cluster_1000'))",
    )
    recipient.remove_source_state(Target(server.address, ROOT), type("Manifest", (), {"physical": None}))
    revoke_foreign_access(ClusterHandle(secrets, "demo"), server.address, ROOT)
    kept = ["mysql_innodb_cluster_1000", *SIMILAR, LOOKALIKE]
    assert accepted(server, *earlier, *generated, "mysqlbackup", *kept) == kept
    assert recipient.accepts(server.address, login_as("mysqlbackup", "own"))
    with session(server.address, 3306, operator) as connection:
        query(connection, "CREATE USER by_the_operator")


@pytest.mark.parametrize("include", [(), ("tenant",)])
def test_operator_dump_excludes_the_internal_and_unneeded_accounts_by_name(shop, secrets, monkeypatch, include):
    sql(shop.primary, "CREATE SCHEMA tenant", f"GRANT SELECT ON tenant.* TO `{LOOKALIKE}`")
    requests = []

    def stop(kube, bucket, settings, request, **options):
        requests.append(request)
        raise InterruptedError

    monkeypatch.setattr(operator_backup, "back_up", stop)
    environment = {"S3_BUCKET": "tests", "AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "secret"}
    topology = alone(shop.primary.address)
    with pytest.raises(InterruptedError):
        operator_backup.back_up_by_operator(
            secrets, topology, ROOT, shop.bucket, environment, include=include, exclude=(), parallel=1
        )
    (request,) = requests
    assert set(request.source.operator_accounts) == {*names_in_secrets(ClusterHandle(secrets, "demo")), *SOURCE}
    resource = new_mysqlbackup("b", "demo", Settings(bucket="tests"), request.options, "", "root")
    excluded = resource["spec"]["backupProfile"]["dumpInstance"]["dumpOptions"]["excludeUsers"]
    expected = {*SOURCE, SHELL, *(SIMILAR if include else ())}
    assert {user.strip("'") for user in excluded} & {*SOURCE, SHELL, *SIMILAR, LOOKALIKE} == expected
