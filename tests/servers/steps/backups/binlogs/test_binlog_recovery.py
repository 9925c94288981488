"""Tests of recovery from a real binlog archive into a server that has the same server ID as the source primary."""

import base64
import os
import subprocess
from datetime import UTC, datetime

import pytest
import zstandard

from steps.backups.binlogs.archive.documents import DamagedArchive
from steps.backups.binlogs.replay import feed
from steps.clients.mysql.gtid import GtidSet
from steps.cluster.state.join_guard import STATEMENT
from steps.core.errors import Refused, StepError
from tests.help.backups.binlogs import Archived, purge, sql
from tests.help.backups.recovery import recover_into
from tests.help.backups.server import wait_for_a_free_name
from tests.help.mysql.group import as_new
from tiphys.local.mysql import packages


@pytest.fixture
def shop(server, archive_bucket):
    as_new(server)
    cluster = Archived([server], archive_bucket)
    cluster.commit("CREATE SCHEMA shop", "CREATE TABLE shop.orders (id INT PRIMARY KEY, note LONGBLOB)", order(1))
    return cluster


def order(number):
    return f"INSERT INTO shop.orders (id) VALUES ({number})"


def orders(server):
    return [number for (number,) in sql(server, "SELECT id FROM shop.orders ORDER BY id")]


def channels(server):
    return sql(server, "SELECT channel_name FROM mysql.slave_master_info")


@pytest.mark.quick_cases("before_gtid")
@pytest.mark.parametrize("way", ["until", "until_gtid", "before_gtid"])
def test_recovery_uses_earlier_backup_and_stops_before_the_mistake(shop, copy, way):
    older = shop.back_up()
    wait_for_a_free_name()
    (last,) = shop.commit(order(2))
    target_time = datetime.now(UTC)
    (mistake,) = shop.commit("DROP TABLE shop.orders")
    shop.back_up()
    done = recover_into(copy, shop, **{way: {"until": target_time, "until_gtid": last, "before_gtid": mistake}[way]})
    assert orders(copy) == [1, 2]
    assert (done.backup, done.last_gtid, done.next_gtid) == (older, str(last), str(mistake))
    assert datetime.fromisoformat(done.last_committed) < target_time < datetime.fromisoformat(done.next_committed)
    assert not channels(copy)


@pytest.mark.variation
def test_conflict_with_skipped_transaction_is_resolved_by_advised_skip(shop, copy):
    shop.back_up()
    shop.commit(order(2))
    mistake = shop.commit("DROP TABLE shop.orders")
    repair = shop.commit("CREATE TABLE shop.orders (id INT PRIMARY KEY, note LONGBLOB)")
    shop.commit(order(3))
    with pytest.raises(Refused, match=f"already exists.*add {repair} to skip-gtid"):
        recover_into(copy, shop, skip=mistake)
    assert not {("shop",), ("tiphys",)} & set(sql(copy, "SHOW SCHEMAS"))
    assert recover_into(copy, shop, skip=mistake | repair).verdict == "complete"
    assert orders(copy) == [1, 2, 3]
    ((gtids, scheduler),) = sql(copy, "SELECT @@gtid_executed, @@event_scheduler")
    assert GtidSet.parse(gtids).contains(shop.executed()) and scheduler == "ON"


@pytest.mark.slow
def test_conflict_found_during_replay_is_reported_and_retry_resumes(shop, copy):
    shop.back_up()
    applied = shop.commit(order(2))
    mistake = shop.commit("TRUNCATE shop.orders")
    duplicate = shop.commit(order(1))
    shop.commit(order(3))
    with pytest.raises(StepError, match=f"Duplicate entry.*add {duplicate} to skip-gtid, which loses"):
        recover_into(copy, shop, skip=mistake)
    assert not channels(copy)
    with pytest.raises(Refused, match=f"has already applied {applied}"):
        recover_into(copy, shop, skip=mistake | duplicate | applied)
    recover_into(copy, shop, skip=mistake | duplicate)
    assert orders(copy) == [1, 2, 3]


@pytest.mark.variation
@pytest.mark.parametrize("encrypted", [False, True])
def test_tagged_compressed_and_large_transactions_are_recovered(shop, copy, monkeypatch, encrypted):
    monkeypatch.setenv("TIPHYS_BACKUP_KEY", base64.b64encode(os.urandom(32)).decode() if encrypted else "")
    monkeypatch.setattr(feed, "AHEAD_BYTES", 0)
    monkeypatch.setattr(feed, "KEEPALIVE_SECONDS", 0)
    shop.commit("SET gtid_next = 'AUTOMATIC:early'", order(2))
    shop.back_up()
    shop.commit(STATEMENT, "SET gtid_next = 'AUTOMATIC:mysqlsh'", order(3), "FLUSH BINARY LOGS", order(4))
    shop.catch_up()
    shop.commit("SET binlog_transaction_compression = ON", "INSERT INTO shop.orders VALUES (5, REPEAT('x', 19000000))")
    shop.commit("INSERT INTO shop.orders VALUES (6, REPEAT(RANDOM_BYTES(1000), 18000))", order(7))
    shop.commit("SET GLOBAL binlog_checksum = NONE", order(8), "SET GLOBAL binlog_checksum = CRC32", order(9))
    assert recover_into(copy, shop).transactions == 8
    assert orders(copy) == list(range(1, 10))
    assert sql(copy, "CHECKSUM TABLE shop.orders") == sql(shop.primary, "CHECKSUM TABLE shop.orders")
    assert shop.plan().largest > 19_000_000
    assert shop.bucket.get(shop.archive.extent().last.file).startswith(zstandard.FRAME_HEADER) != encrypted


@pytest.mark.variation
def test_internal_schemas_and_accounts_and_excluded_tables_are_skipped(shop, copy):
    shop.commit("CREATE TABLE shop.web_log (id INT PRIMARY KEY)", "CREATE TABLE shop.weblog (id INT PRIMARY KEY)")
    shop.commit("CREATE SCHEMA tiphys", "CREATE USER mysql_innodb_cluster_1001, mysqlrouter")
    shop.back_up(exclude=("*_log",))
    shop.commit("BEGIN", "INSERT INTO shop.web_log VALUES (1)", "INSERT INTO shop.weblog VALUES (1)", "COMMIT")
    shop.commit("DROP SCHEMA tiphys", "DELETE FROM mysql_innodb_cluster_metadata.instances")
    shop.commit("drop user if exists mysql_innodb_cluster_1001", "ALTER USER root COMMENT 'old'")
    shop.commit("CREATE USER app", "GRANT SELECT ON shop.* TO app", "CREATE PROCEDURE shop.p() SELECT 7")
    both = shop.commit("GRANT INSERT ON shop.* TO app, mysqlrouter")
    done = recover_into(copy, shop)
    assert sql(copy, "TABLE shop.weblog") == [(1,)] and sql(copy, "SHOW CREATE PROCEDURE shop.p")
    assert sql(copy, "SHOW GRANTS FOR app")[1] == ("GRANT SELECT ON `shop`.* TO `app`@`%`",)
    assert "old" not in sql(copy, "SHOW CREATE USER root")[0][0]
    assert (done.verdict, done.missing_objects) == ("incomplete", f"change of account app ({both})")


@pytest.mark.slow
def test_gap_blocks_only_recoveries_that_cross_it(shop, copy):
    shop.back_up()
    wait_for_a_free_name()
    (before,) = shop.commit(order(2))
    shop.catch_up()
    lost = shop.commit(order(3))
    purge(shop.primary)
    shop.commit(order(4))
    with pytest.raises(Refused, match=f"has a gap after backup .*: {lost} "):
        recover_into(copy, shop)
    (gap,) = shop.archive.extent().last.gaps
    assert shop.plan(until=gap.after).last.gtid == before
    with pytest.raises(Refused, match="has a gap"):
        shop.plan(until=gap.after + datetime.resolution)
    shop.back_up()
    shop.commit(order(5))
    recover_into(copy, shop)
    assert orders(copy) == [1, 2, 3, 4, 5]


@pytest.mark.variation
def test_unsuitable_cluster_is_refused_and_left_unchanged(shop, copy):
    shop.back_up()
    shop.commit(order(2))
    sql(copy, "SET GLOBAL group_replication_transaction_size_limit = 100")
    try:
        with pytest.raises(Refused, match="this cluster's limit is 100 bytes"):
            recover_into(copy, shop)
    finally:
        sql(copy, "SET GLOBAL group_replication_transaction_size_limit = DEFAULT")
    sql(copy, "CREATE SCHEMA crm")
    with pytest.raises(Refused, match="this one has crm"):
        recover_into(copy, shop)
    assert not {("shop",), ("tiphys",)} & set(sql(copy, "SHOW SCHEMAS"))
    shop.commit("DROP SCHEMA shop")
    with pytest.raises(Refused, match="would skip them"):
        recover_into(shop.primary, shop)


def test_damaged_or_missing_file_is_reported(shop, copy):
    shop.back_up()
    shop.catch_up()
    shop.commit(order(2))
    shop.catch_up()
    piece = shop.archive.extent().last
    shop.bucket.put(piece.file, shop.bucket.get(piece.file)[::-1])
    with pytest.raises(DamagedArchive, match=f"{piece.file} .*SHA-256"):
        recover_into(copy, shop)
    shop.bucket.delete(piece.file)
    with pytest.raises(DamagedArchive, match=f"{piece.gtids} are missing"):
        shop.plan()


@pytest.mark.slow
def test_a_damaged_file_can_be_skipped_but_the_recovery_is_incomplete(shop, copy):
    shop.back_up()
    shop.catch_up()
    shop.commit(order(2))
    shop.catch_up()
    piece = shop.archive.extent().last
    shop.bucket.delete(piece.file)
    shop.commit(order(3))
    done = recover_into(copy, shop, skip=piece.gtids, accept_missing=True)
    assert (done.verdict, done.missing_objects, orders(copy)) == ("incomplete", f"effects of {piece.gtids}", [1, 3])


def test_mysqlbinlog_reads_a_piece(shop, tmp_path):
    gtid = shop.commit(order(4711))
    shop.catch_up()
    stored = shop.bucket.get(shop.archive.extent().last.file)
    (tmp_path / "piece").write_bytes(zstandard.ZstdDecompressor().decompressobj().decompress(stored))
    command = packages.find().command("mysqlbinlog", "--verify-binlog-checksum", "-v", str(tmp_path / "piece"))
    text = subprocess.run(command, capture_output=True, text=True, check=True).stdout
    assert f"GTID_NEXT= '{gtid}'" in text and "@1=4711" in text
