"""Tests that a table that needs innodb_strict_mode=OFF never makes a secondary leave the group."""

import pytest

from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.metadata import read_plan
from steps.backups.dump_format.server_schema import Selection
from steps.backups.dump_format.source import S3Source
from steps.backups.loading.rows import Target
from steps.backups.loading.strict_mode import may_have_lenient_table
from steps.backups.restoring.load import restore_from
from steps.backups.scratch.records import VerificationRequest, now
from steps.clients.mysql.held_gtids import executed
from steps.core.errors import Refused
from steps.runbooks.backup.job import BackupJob, back_up
from steps.runbooks.restore.dry_run import plan_load
from steps.runbooks.verify_backup.checks import check_data
from tests.help.backups.binlogs import sql
from tests.help.backups.server import alone, unique_cluster
from tests.help.mysql.group import ROOT, as_new

TEXTS = ", ".join(f"t{number} TEXT" for number in range(12))
LENIENT = {
    "wide": f"(id INT PRIMARY KEY, {TEXTS}, FULLTEXT (t0), FOREIGN KEY (id) REFERENCES plain (id)) ROW_FORMAT=COMPACT",
    "partitioned": f"(id INT PRIMARY KEY, {TEXTS}) ROW_FORMAT=REDUNDANT PARTITION BY HASH (id) PARTITIONS 2",
}
COMPRESSED = f"(id INT PRIMARY KEY, {TEXTS.replace('TEXT', 'CHAR(200) CHARACTER SET latin1')}) KEY_BLOCK_SIZE=2"


def dump_with(source, bucket, tables, *statements):
    as_new(source)
    creates = [f"CREATE TABLE {name} {definition}" for name, definition in tables.items()]
    plain = f"CREATE TABLE plain (id INT PRIMARY KEY, {TEXTS}) COMMENT 'not ROW_FORMAT=COMPACT'"
    sql(source, "CREATE SCHEMA s", "USE s", "SET innodb_strict_mode = OFF", plain, *creates, *statements)
    manifest = back_up(
        BackupJob(alone(source.address, unique_cluster()), ROOT, bucket, "tiphys", Selection(), parallel=1)
    )[0]
    return S3Source(bucket, backup_prefix(manifest.name))


@pytest.fixture
def target(group):
    as_new(group[0])
    yield Target(group[0].address, ROOT, others=tuple(member.address for member in group[1:]))
    gtids = sql(group[0], "SELECT @@gtid_executed")[0][0]
    for member in group:
        assert sql(member, f"SELECT WAIT_FOR_EXECUTED_GTID_SET('{gtids}', 60)") == [(0,)], "an applier has failed"


def test_group_refuses_the_tables_before_any_change_and_one_server_takes_them(standalone, bucket, target):
    dump = dump_with(standalone, bucket, LENIENT)
    definitions = [sql(standalone, f"SHOW CREATE TABLE s.{name}") for name in LENIENT]
    refusal = r"cannot create s.partitioned, s.wide\. Run set-config"
    with target.session() as connection:
        before = executed(connection)
        with pytest.raises(Refused, match=refusal):
            plan_load(
                read_plan(dump), target, replace=False, must_be_empty=False, invisible_key=False, accept_missing=False
            )
        with pytest.raises(Refused, match=refusal):
            restore_from(dump, target, name="b", only=[])
        assert executed(connection) == before
    as_new(standalone)
    assert restore_from(dump, Target(standalone.address, ROOT), name="b", only=[]).verdict == "complete"
    assert [sql(standalone, f"SHOW CREATE TABLE s.{name}") for name in LENIENT] == definitions
    is_doubtful = {
        table.name: may_have_lenient_table(read_plan(dump, [], [("s", table.meta.table)]))
        for table in read_plan(dump).tables
    }
    assert is_doubtful == {"s.plain": False, "s.partitioned": True, "s.wide": True}


@pytest.mark.variation
@pytest.mark.parametrize("definition", [COMPRESSED, LENIENT["wide"]], ids=["compressed", "wide"])
def test_table_is_refused_or_else_left_out_and_verification_warns(standalone, bucket, target, definition):
    dump = dump_with(standalone, bucket, {"t": definition})
    with pytest.raises(Refused, match=r"cannot create s\.t\. "):
        restore_from(dump, target, name="b", only=[])
    outputs = restore_from(dump, target, name="b", only=[], accept_missing=True)
    assert (outputs.verdict, outputs.missing_objects) == ("incomplete", "table s.t")
    request = VerificationRequest("run", "tiphys", "demo", "b", dump.place, "full", now(), moment=now())
    checked = check_data(request, dump, Target(standalone.address, ROOT))
    assert not any(table.bad for table in checked.tables)
    assert [note for note in checked.notes if note.startswith("Warning: s.t can be created only with")]


RELAXED = (
    "SET sql_mode = '', restrict_fk_on_non_standard_key = OFF, explicit_defaults_for_timestamp = OFF",
    "SET foreign_key_checks = 0, GLOBAL log_bin_trust_function_creators = ON",
    "CREATE TABLE parent (id INT PRIMARY KEY, k INT, KEY (k), day DATE DEFAULT '0000-00-00', at TIMESTAMP)",
    "CREATE TABLE child (id INT PRIMARY KEY, k INT, e ENUM('a', 'a'), FOREIGN KEY (k) REFERENCES parent (k))",
    "CREATE TABLE orphan (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES absent (id))",
    "CREATE TABLE keyless (v INT)",
    "INSERT INTO parent (id, day) VALUES (1, '2026-00-00')",
    "INSERT INTO child VALUES (1, 7, 'b')",
    "CREATE DEFINER = nobody FUNCTION f () RETURNS INT RETURN RAND()",
    "CREATE DEFINER = nobody VIEW v AS SELECT 1",
    "SET GLOBAL log_bin_trust_function_creators = OFF",
)


@pytest.mark.variation
def test_secondaries_apply_what_the_other_relaxed_settings_allow(standalone, bucket, target, group):
    dump = dump_with(standalone, bucket, {}, *RELAXED)
    for member in group:
        sql(member, "SET GLOBAL sql_require_primary_key = ON")
    try:
        assert restore_from(dump, target, name="b", only=[]).verdict == "complete"
        wait = f"SELECT WAIT_FOR_EXECUTED_GTID_SET('{sql(group[0], 'SELECT @@gtid_executed')[0][0]}', 60)"
        assert [sql(member, wait, "SELECT id, k FROM s.child") for member in group] == [[(1, 7)]] * 3
    finally:
        for member in group:
            sql(member, "SET GLOBAL sql_require_primary_key = OFF")
