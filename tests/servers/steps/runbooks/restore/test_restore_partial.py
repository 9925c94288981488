"""Tests of `replace=true` with backups whose filters left objects out."""

import json
import shutil
from pathlib import Path

import mysql.connector
import pytest

from steps.backups.dump_format.coverage import Coverage
from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.server_schema import Selection
from steps.backups.dump_format.source import FolderSource, S3Source
from steps.backups.loading.rows import Target
from steps.backups.restoring.load import restore_from
from steps.clients.mysql.connection import query, session
from steps.core.errors import Refused
from steps.runbooks.backup.job import BackupJob, back_up
from tests.help.backups.recovery import SECOND_ADDRESS as ADDRESS
from tests.help.backups.recovery import borrowed
from tests.help.backups.sample_dump import SAMPLE_DUMP
from tests.help.backups.server import alone, unique_cluster
from tests.help.mysql.group import ROOT
from tests.help.runbooks.replace import Killed, at, definitions, die, drop_schemas, leftovers, run

CRM = (
    "CREATE SCHEMA crm",
    "USE crm",
    "CREATE TABLE prices (id INT PRIMARY KEY)",
    "CREATE TABLE invoices (id INT PRIMARY KEY, price INT, FOREIGN KEY (price) REFERENCES prices (id))",
    "CREATE TRIGGER billed BEFORE INSERT ON invoices FOR EACH ROW SET @billed = 1",
    "CREATE VIEW open_invoices AS SELECT * FROM invoices",
    "INSERT INTO prices VALUES (1)",
)
LATER = (
    "INSERT INTO prices VALUES (2)",
    "INSERT INTO invoices VALUES (1, 1), (2, 2)",
    "CREATE PROCEDURE pay() SELECT 1",
    "CREATE EVENT bill ON SCHEDULE EVERY 1 YEAR STARTS '2037-01-01' DO SELECT 1",
)


@pytest.fixture
def db(second_server):
    with borrowed(second_server), session(ADDRESS, 3306, ROOT) as connection:
        drop_schemas(connection)
        run(connection, CRM)
        yield connection


def backup(bucket, **filters):
    selection = Selection(exclude_users=("root", "repl"), **filters)
    manifest, _ = back_up(BackupJob(alone(ADDRESS, unique_cluster()), ROOT, bucket, "tiphys", selection, parallel=1))
    return S3Source(bucket, backup_prefix(manifest.name))


def replace(source, only=()):
    return restore_from(source, Target(ADDRESS, ROOT), name="b", only=list(only), replace=True, parallel=1)


@pytest.mark.quick_cases("ADD CONSTRAINT `invoices_ibfk_1`")
@pytest.mark.parametrize("killed_at", ["", "DROP FOREIGN KEY", "ADD CONSTRAINT `invoices_ibfk_1`"])
def test_objects_outside_include_stay_in_place(db, bucket, capsys, killed_at):
    source = backup(bucket, include=("crm.prices",))
    run(db, LATER)
    before = definitions(db, "crm")
    if killed_at:
        with pytest.raises(Killed), at(killed_at, die):
            replace(source)
    outputs = replace(source)
    assert definitions(db, "crm") == before and not leftovers(db)
    assert query(db, "SELECT id FROM prices") == [(1,)]
    assert query(db, "SELECT id FROM open_invoices") == [(1,), (2,)]
    assert query(db, f"SHOW TABLES IN {outputs.aside}") == [("prices",)]
    assert "rows-without-parent" in capsys.readouterr().err
    with pytest.raises(mysql.connector.IntegrityError):
        query(db, "INSERT INTO invoices VALUES (3, 2)")


def test_excluded_objects_stay_and_other_new_objects_are_removed(db, bucket):
    source = backup(bucket, exclude=("*invoices",))
    run(db, [*LATER, "CREATE TABLE newer (id INT PRIMARY KEY)", "CREATE TABLE new_invoices (id INT PRIMARY KEY)"])
    outputs = replace(source)
    assert [name for (name,) in query(db, "SHOW TABLES")] == ["invoices", "new_invoices", "open_invoices", "prices"]
    assert query(db, f"SHOW TABLES IN {outputs.aside}") == [("newer",), ("prices",)]
    assert not query(db, "SHOW EVENTS")


@pytest.mark.variation
@pytest.mark.parametrize(
    ("changes", "message"),
    [
        (
            ["CREATE TABLE tax (id INT PRIMARY KEY)", "ALTER TABLE invoices ADD FOREIGN KEY (id) REFERENCES tax (id)"],
            "keep referring",
        ),
        (
            [
                "ALTER TABLE prices ADD code INT UNIQUE",
                "ALTER TABLE invoices ADD FOREIGN KEY (id) REFERENCES prices (code)",
            ],
            "cannot refer",
        ),
    ],
)
def test_kept_foreign_key_without_a_parent_in_the_backup_is_refused(db, bucket, changes, message):
    source = backup(bucket, exclude=("*invoices",))
    run(db, changes)
    before = definitions(db, "crm")
    with pytest.raises(Refused, match=message):
        replace(source)
    assert definitions(db, "crm") == before and not leftovers(db)


@pytest.mark.variation
@pytest.mark.parametrize("killed_at", ["", "^DROP TRIGGER `shop`.`tiphys_.*_trigger_"])
def test_filters_of_a_shell_dump_are_honored(db, tmp_path, killed_at):
    folder = Path(shutil.copytree(SAMPLE_DUMP, tmp_path / "dump"))
    instance = json.loads((folder / "@.json").read_text())
    instance["options"] |= {
        "excludeTables": ["`shop`.`audit`"],
        "excludeTriggers": ["shop.orders"],
        "excludeRoutines": ["shop.Pay"],
    }
    (folder / "@.json").write_text(json.dumps(instance))
    replace(FolderSource(folder), ["shop"])
    run(
        db,
        [
            "USE shop",
            "CREATE TABLE audit (id INT PRIMARY KEY)",
            "CREATE TRIGGER audited AFTER DELETE ON orders FOR EACH ROW INSERT INTO audit VALUES (1)",
            "CREATE PROCEDURE pay() SELECT 1",
        ],
    )
    before = definitions(db, "shop")
    query(db, "CREATE TRIGGER newer AFTER DELETE ON vacant FOR EACH ROW SET @newer = 1")
    if killed_at:
        with pytest.raises(Killed), at(killed_at, die):
            replace(FolderSource(folder), ["shop"])
    replace(FolderSource(folder), ["shop"])
    assert definitions(db, "shop") == before and not leftovers(db)
    query(db, "DELETE FROM orders LIMIT 1")
    assert query(db, "SELECT COUNT(*) FROM audit") == [(1,)]


@pytest.mark.parametrize(
    ("instance", "left_out"),
    [
        ({"origin": "dumpInstance", "options": {"excludeSchemas": ["other"]}}, set()),
        ({"origin": "dumpTables"}, {"table", "function", "event"}),
        ({"options": {"includeTables": ["s.t"], "events": False}}, {"table", "event"}),
        ({"options": {"triggers": False, "routines": False}}, {"trigger", "function"}),
    ],
)
def test_shell_options_limit_what_a_dump_covers(instance, left_out):
    coverage = Coverage.of(instance, None, [("table", "`s`.`t`")])
    assert {
        kind for kind in ("table", "function", "event", "trigger") if coverage.leaves_out(kind, "s", "x")
    } == left_out
    assert not coverage.leaves_out("table", "s", "t")
