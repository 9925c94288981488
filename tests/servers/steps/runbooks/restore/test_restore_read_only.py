"""Tests that a restore keeps the option READ ONLY of a schema, and that a backup names what it cannot hold."""

import pytest

from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.server_schema import Selection
from steps.backups.dump_format.source import S3Source
from steps.backups.loading.rows import Target
from steps.backups.restoring.load import restore_from
from steps.backups.swap import replace
from steps.core.errors import StepError
from steps.runbooks.backup.job import BackupJob, back_up
from tests.help.backups.binlogs import sql
from tests.help.backups.server import alone, unique_cluster
from tests.help.mysql.group import ROOT, as_new

OPTIONS = "SELECT schema_name FROM information_schema.schemata_extensions WHERE options <> ''"
ARCHIVE = (
    "CREATE SCHEMA old",
    "CREATE TABLE old.t (id INT PRIMARY KEY)",
    "INSERT INTO old.t VALUES (1)",
    "CREATE TRIGGER old.g BEFORE INSERT ON old.t FOR EACH ROW DO 0",
    "CREATE EVENT old.e ON SCHEDULE EVERY 1 YEAR STARTS '2037-01-01' DO DO 0",
    "CREATE VIEW old.v AS TABLE old.t",
)


@pytest.fixture(autouse=True)
def empty(server):
    as_new(server)


def dump(server, bucket, **options):
    job = BackupJob(alone(server.address, unique_cluster()), ROOT, bucket, "tiphys", Selection(), 1, **options)
    manifest, _ = back_up(job)
    return manifest, S3Source(bucket, backup_prefix(manifest.name))


def restore(server, source, **options):
    return restore_from(source, Target(server.address, ROOT), name="b", only=[], **options).verdict


@pytest.mark.slow
def test_option_is_set_last_and_does_not_prevent_a_swap(server, bucket):
    sql(server, *ARCHIVE)
    _, writable = dump(server, bucket)
    sql(server, "ALTER SCHEMA old READ ONLY = 1")
    _, read_only = dump(server, bucket)
    as_new(server)
    assert restore(server, read_only) == "complete" and sql(server, OPTIONS) == [("old",)]
    assert restore(server, read_only, replace=True) == "complete" and sql(server, OPTIONS) == [("old",)]
    assert restore(server, writable, replace=True, tables=[("old", "t")]) == "complete"
    assert sql(server, OPTIONS) == [("old",)], "a schema that only receives a table keeps its own option"
    assert restore(server, writable, replace=True) == "complete" and sql(server, OPTIONS) == []
    assert sql(server, "TABLE old.v") == [(1,)]


@pytest.mark.variation
def test_failed_swap_puts_the_option_back(server, bucket, monkeypatch):
    sql(server, *ARCHIVE, "ALTER SCHEMA old READ ONLY = 1")
    _, source = dump(server, bucket)

    def fail(*_):
        assert sql(server, OPTIONS) == []
        raise StepError("The swap failed.")

    monkeypatch.setattr(replace.Swap, "run", fail)
    with pytest.raises(StepError, match="Nothing was replaced"):
        restore(server, source, replace=True)
    assert sql(server, OPTIONS) == [("old",)]


@pytest.mark.variation
def test_backup_names_what_it_cannot_hold(server, bucket):
    sql(
        server,
        "CREATE SCHEMA s",
        "CREATE TABLE s.t (id INT PRIMARY KEY, mood ENUM('ok', '😀'), plain SET('a') COMMENT '?', doc JSON)",
        "CREATE USER app IDENTIFIED BY 'first'",
        "ALTER USER app IDENTIFIED BY 'second' RETAIN CURRENT PASSWORD",
    )
    named = [
        [each.partition(":")[0] for each in dump(server, bucket, exact_json=on)[0].inexact] for on in (True, False)
    ]
    assert named == [["account app@%", "column s.t.mood"], ["account app@%", "column s.t.mood", "column s.t.doc"]]
