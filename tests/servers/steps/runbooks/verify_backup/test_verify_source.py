"""Tests of compare=source with a real group, its archiver, and a server into which the backup was restored."""

import itertools
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest

from steps.backups.catalog.listing import read_catalog
from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.source import S3Source
from steps.backups.loading.rows import Target
from steps.backups.restoring.load import restore_from
from steps.backups.scratch.cluster import stop_events
from steps.backups.scratch.recovery import ScratchRecovery
from steps.clients.mysql.connection import query, session
from steps.clients.mysql.gtid import GtidSet
from steps.core.rate_limit import RateLimiter
from steps.orchestration.verification import compare, source
from steps.orchestration.verification.compare import CompareOptions
from steps.runbooks.verify_backup.replay import check_archive
from tests.help.backups.binlogs import Archived, sql
from tests.help.backups.recovery import borrowed
from tests.help.mysql.group import REPLICATION, ROOT
from tests.help.waiting import eventually

NUMBERS = "(WITH RECURSIVE r AS (SELECT 1 n UNION ALL SELECT n + 1 FROM r WHERE n < 500) SELECT n FROM r) numbers"
BEFORE_BACKUP = (
    # Give the account the same password hash on all members. Each member created it with a different salt.
    f"ALTER USER {REPLICATION.user} IDENTIFIED BY '{REPLICATION.password}'",
    "CREATE SCHEMA shop",
    "CREATE SCHEMA archive",
    "USE shop",
    "CREATE TABLE orders (id INT PRIMARY KEY, note VARCHAR(40) DEFAULT 'a b', price FLOAT, twice INT AS (id * 2))",
    f"INSERT INTO orders (id, note, price) SELECT n, CONCAT('order ', n), n / 7 FROM {NUMBERS}",
    "CREATE TABLE ledger (id INT PRIMARY KEY AUTO_INCREMENT, n INT, doc JSON) COMMENT 'emoji 😀'",
    "INSERT INTO ledger (n, doc) VALUES (0, JSON_OBJECT('day', DATE '2026-01-01', 'price', 1.5))",
    "CREATE TABLE keyless (n INT)",
    "CREATE TABLE keyless_counted (id INT AUTO_INCREMENT, KEY (id))",
    "CREATE TABLE logs (id INT PRIMARY KEY)",
    "CREATE TABLE gone (id INT PRIMARY KEY)",
    "CREATE VIEW broken AS SELECT id FROM gone",
    "CREATE VIEW cheap AS SELECT id FROM orders WHERE price < 1",
    "CREATE FUNCTION plus(x INT) RETURNS INT DETERMINISTIC RETURN x + 1",
    "CREATE TRIGGER one BEFORE INSERT ON ledger FOR EACH ROW SET NEW.n = NEW.n + 1",
    "CREATE TRIGGER two BEFORE INSERT ON ledger FOR EACH ROW SET NEW.n = NEW.n * 2",
    "CREATE EVENT tick ON SCHEDULE EVERY 1 SECOND DO UPDATE shop.ledger SET n = n + 1 WHERE id = 1",
    "CREATE USER app IDENTIFIED BY 'first'",
    "GRANT SELECT ON shop.orders TO app",
    "GRANT SELECT ON shop.gone TO app",
    "GRANT SELECT ON shop.logs TO app",
    "ALTER USER app IDENTIFIED BY 'second' RETAIN CURRENT PASSWORD",
    "CREATE USER logger IDENTIFIED BY 'excluded', auditor IDENTIFIED BY 'excluded'",
    "GRANT SELECT ON shop.logs TO logger, auditor",
    "DROP TABLE gone",
    "ALTER SCHEMA archive READ ONLY = 1",
)
AFTER_BACKUP = (
    "USE shop",
    "INSERT INTO logs VALUES (1)",
    "ALTER TABLE orders ADD COLUMN paid BOOL DEFAULT TRUE",
    "CREATE PROCEDURE nothing() SELECT 1",
    "CREATE EVENT later ON SCHEDULE EVERY 1 YEAR STARTS '2037-01-01' DO SELECT 1",
    "CREATE USER clerk IDENTIFIED BY 'third'",
    "ALTER USER auditor IDENTIFIED BY 'replayed'",
    "CREATE TABLE `a-ü` (id INT PRIMARY KEY, n INT)",
    "CREATE TABLE `b-ü` LIKE `a-ü`",
    "INSERT INTO `a-ü` VALUES (1, 1)",
    "INSERT INTO `b-ü` VALUES (1, 2)",
)


class Shop(Archived):
    """A source cluster, and a scratch server into which its backup is restored once for all comparisons."""

    def __init__(self, servers, bucket, scratch):
        super().__init__(servers, bucket)
        self.secondary, self.scratch = servers[1], scratch
        self.target = Target(scratch.address, ROOT)
        sql(self.primary, *BEFORE_BACKUP)
        name = self.back_up(exclude=("shop.logs",))
        (self.backup,) = read_catalog(bucket).latest(self.name, "tiphys")
        with self.target.session() as connection:
            query(connection, f"DROP USER {REPLICATION.user}")
            stop_events(connection)
        dump = S3Source(bucket, backup_prefix(name))
        restore_from(dump, self.target, name=name, only=[], take_gtids=True, invisible_key=True)
        sql(self.primary, *AFTER_BACKUP)

    def check(self, addresses=None, **options):
        options = CompareOptions(**{"server": f"{self.name}-1", "parallel": 2, **options})
        return check_archive(
            self.bucket, self.backup, self.target, lambda: (addresses or self.addresses, ROOT), options
        )

    def differences(self):
        found = self.check()
        assert found.comparison.snapshots and not found.problem, found
        return [str(each) for each in found.comparison.differences]

    def unlogged(self, *statements):
        """Run statements on the secondary only, without binary logging."""
        sql(self.secondary, f"SELECT WAIT_FOR_EXECUTED_GTID_SET('{self.executed()}')")
        try:
            sql(self.secondary, "SET GLOBAL super_read_only = OFF", "SET sql_log_bin = 0", "USE shop", *statements)
        finally:
            sql(self.secondary, "SET GLOBAL super_read_only = ON")

    @contextmanager
    def writing(self):
        ended = threading.Event()

        def write():
            with session(self.primary.address, 3306, ROOT) as connection:
                for number in itertools.count():
                    began = time.monotonic()
                    query(connection, f"INSERT INTO shop.ledger (n) VALUES ({number})")
                    query(connection, f"UPDATE shop.orders SET price = price + 0.1 WHERE id = {number % 100 + 1}")
                    if ended.wait(2 * (time.monotonic() - began)):
                        return

        with ThreadPoolExecutor(1) as pool:
            writer = pool.submit(write)
            try:
                yield
            finally:
                ended.set()
                writer.result()


@pytest.fixture(scope="module")
def restored(group, bucket, second_server):
    with borrowed(second_server) as scratch:
        try:
            yield Shop(group, bucket, scratch)
        finally:
            sql(group[0], "DROP EVENT shop.tick", "ALTER SCHEMA archive READ ONLY = 0")
            sql(scratch, "CREATE SCHEMA IF NOT EXISTS archive", "ALTER SCHEMA archive READ ONLY = 0")


@pytest.fixture
def shop(restored):
    with restored.archiving(max_lag=0.5):
        yield restored


def during_checksums(monkeypatch, action):
    """Run `action` once per snapshot, right after the first key range has been checksummed."""

    class Limiter(RateLimiter):
        called = False

        def acquire(self, amount):
            if not self.called:
                self.called = True
                action()

    monkeypatch.setattr(compare, "RateLimiter", Limiter)


def test_copy_equals_secondary_under_write_load_and_limits_are_listed(shop, monkeypatch):
    charged = []
    monkeypatch.setattr(RateLimiter, "acquire", lambda limiter, amount: charged.append((limiter.rate, amount)))
    with shop.writing():
        found = shop.check(server="", rate_limit=0.01)
    result = found.comparison
    assert (found.problem, found.incomplete, result.differences, result.reason) == ("", "", (), "")
    assert result.server in (f"{shop.name}-1", f"{shop.name}-2") and (result.tables, result.accounts) == (6, 5)
    (snapshot,) = map(GtidSet.parse, result.snapshots)
    assert shop.executed() - snapshot, "the source was written to after the snapshot"
    assert result.rows == 502 + sql(shop.scratch, "SELECT COUNT(*) FROM shop.ledger")[0][0]
    assert sql(shop.scratch, "SELECT @@event_scheduler") == [("OFF",)]
    rates, amounts = zip(*charged, strict=True)
    assert set(rates) == {10_000} and sum(amounts) == result.bytes > 15_000 and max(amounts) < 10_000
    stated = " ".join(result.expected)
    for name in ("shop.logs", "`keyless`", "`keyless_counted`", "`broken`", "`later`", "'app'@'%'"):
        assert name in stated
    assert "`archive`" not in stated, "the copy of a READ ONLY schema is READ ONLY"
    assert "`gone`" not in stated, "a recovery restores the grant on a dropped table"


@pytest.mark.slow
def test_unlogged_row_change_is_reported_with_table_and_key_range(shop):
    shop.unlogged("UPDATE orders SET note = 'Order 400' WHERE id = 400")
    try:
        with shop.writing():
            (difference,) = shop.differences()
    finally:
        shop.unlogged("UPDATE orders SET note = 'order 400' WHERE id = 400")
    assert difference.startswith("table `shop`.`orders` has different values in the copy than on the source, with `id`")


@pytest.mark.variation
def test_unlogged_definition_and_account_changes_are_all_reported(shop):
    trigger = "CREATE TRIGGER two BEFORE INSERT ON ledger FOR EACH ROW {} SET NEW.n = NEW.n * 2"
    shop.unlogged(
        "ALTER TABLE orders ALTER note SET DEFAULT 'a  b'",
        "DROP TRIGGER two",
        trigger.format("PRECEDES one"),
        "CREATE TABLE hidden (id INT PRIMARY KEY)",
        "DROP PROCEDURE nothing",
        "ALTER USER clerk IDENTIFIED BY 'fourth'",
        "GRANT DELETE ON shop.orders TO clerk",
    )
    try:
        found = shop.differences()
    finally:
        shop.unlogged(
            "ALTER TABLE orders ALTER note SET DEFAULT 'a b'",
            "DROP TRIGGER two",
            trigger.format("").replace("  ", " "),
            "DROP TABLE hidden",
            "CREATE PROCEDURE nothing() SELECT 1",
        )
        shop.commit("DROP USER clerk", "CREATE USER clerk")
    assert [each.partition(" “")[0] for each in found] == [
        "procedure `shop`.`nothing` exists only in the copy",
        "table `shop`.`hidden` is missing in the copy",
        "table `shop`.`ledger` runs its triggers in the order one, two, but on the source the order is two, one",
        "table `shop`.`orders` is",
        "account 'clerk'@'%' has a different password than on the source",
        "account 'clerk'@'%' lacks",
    ]
    assert "0x" not in " ".join(found)


@pytest.mark.variation
def test_ddl_is_not_blocked_and_its_tables_are_compared_in_later_snapshot(shop, monkeypatch):
    shop.commit("CREATE SCHEMA aaa", "CREATE TABLE aaa.first (id INT PRIMARY KEY)")
    todo = [
        # Swapping two tables changes their contents without causing an error in the running comparison.
        "RENAME TABLE shop.`a-ü` TO shop.swap, shop.`b-ü` TO shop.`a-ü`, shop.swap TO shop.`b-ü`",
        "ALTER TABLE shop.orders FORCE",
        "DROP SCHEMA aaa",  # Drop a schema that the running comparison has just read.
    ]

    def run_ddl():
        if todo:
            done = shop.commit(*todo)
            assert sql(shop.secondary, f"SELECT WAIT_FOR_EXECUTED_GTID_SET('{done}', 60)") == [(0,)]
            todo.clear()

    during_checksums(monkeypatch, run_ddl)
    result = shop.check(parallel=1).comparison
    assert (len(result.snapshots), result.differences, result.uncompared, result.reason) == (2, (), (), "")


@pytest.mark.soak
def test_table_altered_in_every_snapshot_is_reported_as_not_compared(shop, monkeypatch):
    def rebuild():
        done = shop.commit("ALTER TABLE shop.orders FORCE")
        sql(shop.secondary, f"SELECT WAIT_FOR_EXECUTED_GTID_SET('{done}')")

    monkeypatch.setattr(compare, "MAX_SNAPSHOTS", 1)
    during_checksums(monkeypatch, rebuild)
    result = shop.check(parallel=1).comparison
    assert (result.uncompared, result.differences) == (("`shop`.`orders`",), ()) and "DDL" in result.reason


@pytest.mark.soak
def test_replay_runs_and_reason_is_given_if_comparison_is_impossible(restored, monkeypatch):
    restored.catch_up()
    found = restored.check(server="secondary", addresses={"c-0": restored.primary.address})
    assert "no ONLINE" in found.comparison.reason and not found.comparison.snapshots and found.transactions

    monkeypatch.setattr(compare, "ARCHIVE_SECONDS", 0)
    restored.commit("INSERT INTO shop.ledger (n) VALUES (0)")
    found = restored.check(server="primary")
    assert "did not reach the snapshot" in found.comparison.reason and not found.comparison.snapshots
    assert found.transactions and not found.problem


@pytest.mark.variation
def test_a_gtid_set_that_is_not_a_prefix_of_the_archive_is_replayed_exactly(shop):
    left_out = shop.commit("INSERT INTO shop.`a-ü` VALUES (2, 0)")
    shop.commit("INSERT INTO shop.`a-ü` VALUES (3, 0)")
    wanted = shop.executed() - left_out
    assert not compare.wait_for_archive(shop.archive, wanted)
    ScratchRecovery(shop.archive, shop.backup, shop.target).advance(wanted)
    assert sql(shop.scratch, "SELECT id FROM shop.`a-ü`") == [(1,), (3,)]


@pytest.mark.soak
def test_a_server_that_lacks_archived_transactions_is_waited_for(shop, monkeypatch):
    monkeypatch.setattr(source, "CATCH_UP_SECONDS", 1)
    with session(shop.secondary.address, 3306, ROOT) as blocker:
        query(blocker, "LOCK TABLES shop.`a-ü` READ")
        held = shop.commit("INSERT INTO shop.`a-ü` VALUES (4, 0)")
        eventually(lambda: shop.archive.extent().last.known.contains(held))
        assert "still lacks the archived transactions" in shop.check().comparison.reason
