"""Tests of the locked account as which imported views and stored programs run."""

import pytest

from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.server_schema import Selection
from steps.backups.dump_format.source import S3Source
from steps.backups.loading.rows import Target
from steps.backups.restoring.load import restore_from
from steps.backups.swap.rename import Swap
from steps.core.errors import Refused, StepError
from steps.runbooks.backup.job import BackupJob, back_up
from steps.runbooks.import_sql.step import summary
from tests.help.backups.binlogs import sql
from tests.help.backups.server import alone, unique_cluster
from tests.help.mysql.group import ROOT, as_new
from tests.help.mysql.login import login_as
from tests.help.mysql.login_loop import accepts
from tests.help.runbooks.import_sql import import_text
from tests.help.waiting import eventually

FILE = """CREATE TABLE t (id INT PRIMARY KEY); CREATE TABLE log (id INT PRIMARY KEY);
CREATE DEFINER = root@localhost VIEW v AS SELECT id FROM log; CREATE VIEW w AS SELECT id FROM v;
CREATE DEFINER = CURRENT_USER TRIGGER g AFTER INSERT ON t FOR EACH ROW INSERT INTO log VALUES (NEW.id);
CREATE PROCEDURE pay() DO (SELECT COUNT(*) FROM myxapp.pay);
DELIMITER ;;
CREATE DEFINER = legacy PROCEDURE run(text TEXT) BEGIN SET @q = text; PREPARE s FROM @q; EXECUTE s; END;;
DELIMITER ;
"""
WAYS = pytest.mark.parametrize("ending", ["", "DELETE FROM log WHERE id > 9;"], ids=["dump", "script"])
ACCOUNTS = "SELECT CAST(user AS CHAR), account_locked FROM mysql.user WHERE user LIKE 'tiphys%'"


@pytest.fixture
def load(server, standalone, bucket):
    """Imports into my_app, beside a schema that this name would match as a pattern."""
    as_new(server)
    sql(server, "CREATE SCHEMA myxapp", "CREATE TABLE myxapp.pay (id INT PRIMARY KEY)")
    yield lambda text, **request: import_text(bucket, [server], text, standalone, **{"schema": "my_app", **request})
    as_new(server)


def assert_confined(server, schema="my_app", other="myxapp.pay"):
    sql(server, f"CALL {schema}.run('INSERT INTO t VALUES (1)')")
    assert sql(server, f"TABLE {schema}.w") == [(1,)]
    for table in (other, "mysql.user"):
        with pytest.raises(StepError, match="denied"):
            sql(server, f"CALL {schema}.run('DO (SELECT COUNT(*) FROM {table})')")


@pytest.mark.quick_cases("dump")
@WAYS
def test_imported_objects_can_use_only_the_imported_schema(load, server, ending):
    for dry_run in (True, False):
        result = load(FILE + ending, dry_run=dry_run)
        assert "seem to use myxapp, which that account cannot: my_app.pay." in " ".join(summary(result))
        assert [locked for _, locked in sql(server, ACCOUNTS)] == ([] if dry_run else ["Y"])
    assert bool(result.found.script) == bool(ending) and not result.missing
    assert_confined(server)


@pytest.mark.variation
@WAYS
def test_each_set_of_schemas_has_its_own_account_even_if_the_file_names_another(load, server, ending):
    load(FILE + ending)
    load(FILE + ending, replace=True)
    [(first, _)] = sql(server, ACCOUNTS)
    load(FILE.replace("legacy", f"{first}@localhost") + ending, schema="`my%`")
    assert_confined(server, other="`my%`.t")
    assert_confined(server, "`my%`", other="my_app.t")


@pytest.mark.variation
@WAYS
def test_failed_import_leaves_only_the_account_of_an_earlier_one(load, server, monkeypatch, ending):
    def fail(*_):
        raise StepError("The swap failed.")

    for accounts in (0, 1):
        with monkeypatch.context() as patch, pytest.raises(StepError, match="The swap failed"):
            patch.setattr(Swap, "run", fail)
            load(FILE + ending, replace=True)
        assert len(sql(server, ACCOUNTS)) == accounts
        load(FILE + ending, replace=True)


@pytest.mark.variation
def test_script_cannot_give_a_view_of_root_another_text(load, server):
    load(FILE, definer="root")
    assert sql(server, "CALL my_app.pay()", ACCOUNTS) == []
    load("ALTER VIEW w AS SELECT 2 id; INSERT INTO t VALUES (5);", replace=True)
    views = dict(sql(server, "SELECT table_name, definer FROM information_schema.views WHERE table_schema = 'my_app'"))
    assert views["w"].startswith("tiphys_definer_") and views["v"] == "root@%"
    assert sql(server, "SELECT definer FROM information_schema.triggers WHERE trigger_name = 'g'") == [("root@%",)]


@pytest.mark.variation
def test_event_runs_and_account_survives_a_backup_and_a_restore(load, server, bucket):
    event = "CREATE EVENT e ON SCHEDULE EVERY 1 SECOND DO CREATE TABLE IF NOT EXISTS ran (id INT PRIMARY KEY);"
    load(f"CREATE DATABASE my_app; USE my_app; {FILE}{event}", schema="")
    eventually(lambda: sql(server, "SHOW TABLES FROM my_app LIKE 'ran'"), "the event")
    sql(server, "DROP EVENT my_app.e")
    accounts = sql(server, ACCOUNTS)
    selection = Selection(include=("my_app",), exclude_users=("root",))
    manifest, _ = back_up(BackupJob(alone(server.address, unique_cluster()), ROOT, bucket, "tiphys", selection, 1))
    as_new(server)
    restore_from(S3Source(bucket, backup_prefix(manifest.name)), Target(server.address, ROOT), name="b", only=[])
    sql(server, "CREATE SCHEMA myxapp", "CREATE TABLE myxapp.pay (id INT PRIMARY KEY)")
    assert sql(server, ACCOUNTS) == accounts and not accepts(server.address, login_as(accounts[0][0], ""))
    assert_confined(server)


@pytest.mark.variation
def test_schema_whose_escaped_name_is_too_long_is_refused(load, server):
    with pytest.raises(Refused, match="counted twice"):
        load(FILE, schema="a_" * 30)
    assert not sql(server, ACCOUNTS)
