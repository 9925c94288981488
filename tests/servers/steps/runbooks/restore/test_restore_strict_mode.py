"""Tests that a table that needs innodb_strict_mode=OFF never makes a secondary leave the group."""

import pytest

from steps.backups.binlogs.replay.channel import executed
from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.metadata import read_plan
from steps.backups.dump_format.server_schema import Selection
from steps.backups.dump_format.source import S3Source
from steps.backups.loading.load import restore_from
from steps.backups.loading.rows import Target
from steps.backups.loading.strict_mode import may_have_lenient_table
from steps.core.errors import Refused
from steps.runbooks.backup.step import back_up
from steps.runbooks.restore.dry_run import plan_load
from tests.help.backups.binlogs import sql
from tests.help.backups.server import alone, unique_cluster
from tests.help.mysql.group import ROOT, as_new

TEXTS = ", ".join(f"t{number} TEXT" for number in range(12))
LENIENT = {
    "wide": f"(id INT PRIMARY KEY, {TEXTS}, FULLTEXT (t0), FOREIGN KEY (id) REFERENCES plain (id)) ROW_FORMAT=COMPACT",
    "partitioned": f"(id INT PRIMARY KEY, {TEXTS}) ROW_FORMAT=REDUNDANT PARTITION BY HASH (id) PARTITIONS 2",
}
COMPRESSED = f"(id INT PRIMARY KEY, {TEXTS.replace('TEXT', 'CHAR(200) CHARACTER SET latin1')}) KEY_BLOCK_SIZE=2"


def dump_with(source, bucket, tables):
    as_new(source)
    creates = [f"CREATE TABLE {name} {definition}" for name, definition in tables.items()]
    plain = f"CREATE TABLE plain (id INT PRIMARY KEY, {TEXTS}) COMMENT 'not ROW_FORMAT=COMPACT'"
    sql(source, "CREATE SCHEMA s", "USE s", "SET innodb_strict_mode = OFF", plain, *creates)
    manifest = back_up(alone(source.address, unique_cluster()), ROOT, bucket, "tiphys", Selection(), parallel=1)[0]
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
@pytest.mark.parametrize("accept_missing", [False, True], ids=["compressed", "accepted"])
def test_table_that_is_not_refused_beforehand_is_left_out(standalone, bucket, target, accept_missing):
    dump = dump_with(standalone, bucket, {"t": LENIENT["wide"] if accept_missing else COMPRESSED})
    outputs = restore_from(dump, target, name="b", only=[], accept_missing=accept_missing)
    assert (outputs.verdict, outputs.missing_objects) == ("incomplete", "table s.t")
