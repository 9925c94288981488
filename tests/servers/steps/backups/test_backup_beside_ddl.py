"""A backup of a real group stays consistent beside DDL, and blocks neither a member nor a change of the primary."""

import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest

from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.server_schema import Selection
from steps.backups.dump_format.source import S3Source
from steps.backups.dumping import primary_lock, watchdog, workers
from steps.backups.dumping.snapshot import take_snapshot
from steps.backups.dumping.watchdog import SnapshotLost
from steps.backups.encryption import Keyring
from steps.backups.loading.rows import Target
from steps.backups.physical import monitor
from steps.backups.physical.protocol import Stage
from steps.backups.restoring.load import restore_from
from steps.clients.mysql.connection import query, session
from steps.clients.mysql.gtid import GtidSet
from steps.cluster.state.topology import majority_topology, read_views
from steps.core.errors import Temporary
from steps.core.rate_limit import RateLimiter
from steps.orchestration.verification import source as verify_source
from steps.runbooks.backup.job import BackupJob, back_up
from steps.runbooks.backup.operator.job import protect_members
from tests.help.backups.physical import KEY, at_stage
from tests.help.backups.recovery import empty
from tests.help.backups.server import unique_cluster
from tests.help.local.platform import own_subnet
from tests.help.mysql.group import ROOT, THREE, Server, mysql_group
from tests.help.mysql.login import login_as
from tests.help.waiting import eventually

PRIMARY, SOURCE, OTHER = THREE
SHOP = (
    "CREATE SCHEMA shop",
    # The largest table is read first.
    "CREATE TABLE shop.big (id ENUM('a', 'b', 'c') PRIMARY KEY, v LONGTEXT)",
    "INSERT INTO shop.big VALUES ('a', REPEAT('x', 600000)), ('b', REPEAT('y', 600000))",
    "ANALYZE TABLE shop.big",
    "CREATE TABLE shop.a (id INT PRIMARY KEY, x INT, y INT)",
    "CREATE TABLE shop.b LIKE shop.a",
    "CREATE TABLE shop.parts (id INT PRIMARY KEY, x INT, y INT) PARTITION BY RANGE (id)"
    " (PARTITION low VALUES LESS THAN (10), PARTITION high VALUES LESS THAN MAXVALUE)",
    "INSERT INTO shop.a VALUES (1, 2, 3)",
    "INSERT INTO shop.b VALUES (4, 5, 6)",
    "INSERT INTO shop.parts VALUES (7, 8, 9), (17, 18, 19)",
)
SWAP = "RENAME TABLE shop.a TO shop.swap, shop.b TO shop.a, shop.swap TO shop.b"
WAITING = "SELECT 1 FROM performance_schema.threads WHERE processlist_state LIKE 'Waiting for % lock'"
LOCKED = "SELECT 1 FROM performance_schema.metadata_locks WHERE object_type = 'BACKUP LOCK' AND lock_type = 'SHARED'"


def sql(address, *statements):
    with session(address, 3306, ROOT, read_timeout=90) as connection:
        return [query(connection, statement) for statement in statements][-1]


def gtids(address):
    return GtidSet.parse(sql(address, "SELECT @@global.gtid_executed")[0][0])


def wait_until_applied(source=SOURCE, primary=PRIMARY):
    assert sql(source, f"SELECT WAIT_FOR_EXECUTED_GTID_SET('{gtids(primary)}', 60)") == [(0,)]


def contents(address):
    with session(address, 3306, ROOT) as connection:
        columns = "SELECT table_name, column_name FROM information_schema.columns WHERE table_schema = 'shop'"
        tables = {
            name: query(connection, f"SELECT * FROM shop.{name} ORDER BY id")
            for (name,) in query(connection, "SHOW TABLES FROM shop")
        }
        return tables, query(connection, f"{columns} ORDER BY table_name, ordinal_position")


def topology_of(addresses=THREE):
    cluster = unique_cluster()
    pods = {f"member-{number}": address for number, address in enumerate(addresses)}
    return majority_topology(cluster, 3, *read_views(pods, ROOT, timeout=30))


def switch_to(address, primary):
    uuid = sql(address, "SELECT @@server_uuid")[0][0]
    sql(primary, f"SELECT group_replication_set_as_primary('{uuid}')")


@pytest.fixture
def shop(group):
    sql(PRIMARY, "DROP SCHEMA IF EXISTS shop", *SHOP)
    wait_until_applied()
    wait_until_applied(OTHER)


class Backup:
    """A backup with one reader, which pauses in its first table in each attempt until the test resumes it."""

    def __init__(self, monkeypatch, bucket):
        self.bucket, self.attempts = bucket, 0
        self._paused, self._resumed = threading.Semaphore(0), threading.Semaphore(0)
        read_rows = workers.read_rows

        def pausing(connection, source, *selection):
            for number, block in enumerate(read_rows(connection, source, *selection)):
                if source.table == "big" and number == 0:
                    self.attempts += 1
                    self._paused.release()
                    assert self._resumed.acquire(timeout=120)
                yield block

        monkeypatch.setattr(workers, "read_rows", pausing)

    @contextmanager
    def running(self, server="member-1", addresses=THREE):
        self.topology = topology_of(addresses)
        self._source = self.topology.member_in_pod(server).address
        arguments = self.topology, ROOT, self.bucket, "tiphys", Selection(("shop",), exclude_users=("*",))
        with ThreadPoolExecutor(1) as pool:
            self._future = pool.submit(back_up, BackupJob(*arguments, parallel=1, server=server))
            try:
                self.wait_until_paused()
                yield
            finally:
                self._resumed.release(2)

    def wait_until_paused(self):
        eventually(lambda: self._paused.acquire(blocking=False) or (self._future.done() and self._future.result()))
        holders = 1 if self._source == PRIMARY else 0
        eventually(lambda: len(sql(self._source, LOCKED)) == holders, "the definitions to be written")

    def resume(self):
        self._resumed.release()

    @property
    def manifest(self):
        return self._future.result()[0]

    @property
    def folders(self):
        return {key.split("/")[1] for key in self.bucket.keys(f"backups/{self.topology.cluster}-")}

    def restored(self, server):
        empty(server)
        name = self.manifest.name
        restore_from(S3Source(self.bucket, backup_prefix(name)), Target(server.address, ROOT), name=name, only=[])
        assert self.folders == {name}
        return GtidSet.parse(self.manifest.gtid_executed), contents(server.address)


@pytest.fixture
def backup(monkeypatch, bucket):
    return Backup(monkeypatch, bucket)


@pytest.mark.quick_cases("CREATE TABLE shop.new (id INT PRIMARY KEY)-1")
@pytest.mark.parametrize(
    ("statements", "attempts"),
    [
        (["CREATE TABLE shop.new (id INT PRIMARY KEY)", "CREATE USER late", "DROP USER late"], 1),
        (["ALTER TABLE shop.a ADD INDEX (x)"], 1),
        ([SWAP], 2),
        (["ALTER TABLE shop.a RENAME COLUMN x TO y, RENAME COLUMN y TO x"], 2),
        (["ALTER TABLE shop.a DROP COLUMN y", "ALTER TABLE shop.a ADD COLUMN y INT"], 2),
        (["ALTER TABLE shop.parts EXCHANGE PARTITION low WITH TABLE shop.a", "INSERT INTO shop.b (id) VALUES (0)"], 2),
        (["ALTER TABLE shop.parts TRUNCATE PARTITION low"], 2),
        (["TRUNCATE shop.a"], 2),
        pytest.param(["ALTER TABLE shop.a DROP COLUMN y"], 2, marks=pytest.mark.soak),
        pytest.param(["ALTER TABLE shop.a FORCE"], 2, marks=pytest.mark.soak),
        pytest.param(["ALTER TABLE shop.parts DROP PARTITION low"], 2, marks=pytest.mark.soak),
        pytest.param(["DROP TABLE shop.a"], 2, marks=pytest.mark.soak),
        pytest.param(["DROP TABLE shop.a", "CREATE TABLE shop.a LIKE shop.b"], 2, marks=pytest.mark.soak),
    ],
    ids=lambda value: value[0] if isinstance(value, list) else value,
)
@pytest.mark.slow
def test_backup_beside_ddl_restores_to_its_gtid_set(shop, backup, second_server, statements, attempts):
    before = gtids(PRIMARY), contents(PRIMARY)
    with backup.running():
        sql(PRIMARY, *statements)
        wait_until_applied()
    assert backup.restored(second_server) == (before if attempts == 1 else (gtids(PRIMARY), contents(PRIMARY)))
    assert backup.attempts == attempts


@pytest.mark.variation
def test_ddl_on_a_table_that_was_read_keeps_the_snapshot(shop, backup, second_server, monkeypatch):
    before, process = (gtids(PRIMARY), contents(PRIMARY)), workers.Reader._process

    def drop_first(reader, task):
        if task.source.table != "big":
            sql(PRIMARY, "DROP TABLE IF EXISTS shop.big")
            wait_until_applied()
        process(reader, task)

    monkeypatch.setattr(workers.Reader, "_process", drop_first)
    with backup.running():
        pass
    assert (backup.restored(second_server), backup.attempts) == (before, 1)


@contextmanager
def second_attempt(backup, monkeypatch):
    """Alter the table that is being read, and wait until the backup has started again."""
    monkeypatch.setattr(watchdog, "BLOCKED_SECONDS", 0.5)
    with backup.running():
        sql(PRIMARY, "ALTER TABLE shop.big ADD COLUMN late INT")
        wait_until_applied()
        backup.resume()
        backup.wait_until_paused()
        yield


@pytest.mark.variation
def test_second_attempt_makes_only_ddl_wait_on_the_primary(shop, backup, second_server, monkeypatch):
    statements = SWAP, "ALTER TABLE shop.big DROP COLUMN v", "TRUNCATE shop.parts"
    with ThreadPoolExecutor(3) as pool, second_attempt(backup, monkeypatch):
        expected = gtids(PRIMARY), contents(PRIMARY)
        running = [pool.submit(sql, PRIMARY, statement) for statement in statements]
        eventually(lambda: len(sql(PRIMARY, WAITING)) == 3, "the DDL to wait")
        sql(PRIMARY, "DELETE FROM shop.a", "DELETE FROM shop.big", "DELETE FROM shop.parts")
        wait_until_applied()
    assert [future.result() for future in running] == [[]] * 3
    assert backup.restored(second_server) == expected


@pytest.mark.variation
def test_ddl_of_a_runbook_does_not_wait_for_the_second_attempt(shop, backup, second_server, monkeypatch):
    with second_attempt(backup, monkeypatch):
        expected = gtids(PRIMARY), contents(PRIMARY)
        monkeypatch.setenv("TIPHYS_WORKFLOW", "recover-table-abcde")
        sql(PRIMARY, "CREATE TABLE shop.work (id INT PRIMARY KEY)")
    assert backup.restored(second_server) == expected


@pytest.mark.variation
def test_runbook_that_swaps_the_table_being_read_ends_a_backup_of_the_primary(shop, backup, monkeypatch):
    monkeypatch.setattr(watchdog, "BLOCKED_SECONDS", 600)
    with backup.running("member-0"):
        monkeypatch.setenv("TIPHYS_WORKFLOW", "recover-table-abcde")
        sql(PRIMARY, "RENAME TABLE shop.big TO shop.old")
    with pytest.raises(SnapshotLost, match="another runbook"):
        _ = backup.manifest
    assert not backup.folders


@pytest.mark.variation
def test_switchover_releases_waiting_ddl_and_keeps_the_backup(shop, backup, monkeypatch):
    with ThreadPoolExecutor(1) as pool, second_attempt(backup, monkeypatch):
        ddl = pool.submit(sql, PRIMARY, "CREATE TABLE shop.new (id INT PRIMARY KEY)")
        eventually(lambda: sql(PRIMARY, WAITING))
        switch_to(OTHER, PRIMARY)
        ddl.result()
        sql(OTHER, "INSERT INTO shop.new VALUES (1)")
    switch_to(PRIMARY, OTHER)
    assert "new" not in backup.manifest.tables["shop"]


@pytest.mark.variation
def test_switchover_ends_a_backup_of_the_primary(shop, backup):
    with backup.running("member-0"):
        switch_to(OTHER, PRIMARY)
    switch_to(PRIMARY, OTHER)
    with pytest.raises(SnapshotLost, match="switchover"):
        _ = backup.manifest
    assert not backup.folders


def test_primary_releases_the_lock_of_a_silent_step(shop, monkeypatch):
    monkeypatch.setattr(primary_lock, "IDLE_TIMEOUT_SECONDS", 2)
    monkeypatch.setattr(primary_lock, "CHECK_SECONDS", 600)
    with primary_lock.block_ddl(topology_of().primary, [], ROOT, 30):
        sql(PRIMARY, SWAP)
        assert not sql(PRIMARY, LOCKED)


def test_comparison_with_the_source_does_not_stop_its_applier(shop, monkeypatch):
    monkeypatch.setattr(watchdog, "BLOCKED_SECONDS", 0.5)
    read_inventory = verify_source.read_inventory

    def beside_ddl(connection, selection):
        sql(PRIMARY, SWAP)
        wait_until_applied()
        return read_inventory(connection, selection)

    monkeypatch.setattr(verify_source, "read_inventory", beside_ddl)
    member = topology_of().member_in_pod("member-1")
    with pytest.raises(SnapshotLost, match="blocked DDL"):
        verify_source.read_source(member, ROOT, Selection(), {}, parallel=1, limiter=RateLimiter(0))


def test_operator_dump_delays_ddl_on_the_primary_and_yields_to_a_runbook(shop, monkeypatch):
    monkeypatch.setattr(watchdog, "BLOCKED_SECONDS", 0.5)
    sql(PRIMARY, "CREATE USER IF NOT EXISTS dumper IDENTIFIED BY 'secret'", "GRANT ALL ON *.* TO dumper")
    with (
        protect_members(topology_of(), ROOT, ["dumper"]) as check,
        take_snapshot(SOURCE, 3306, login_as("dumper", "secret"), 1, what="member-1") as dump,
    ):
        query(dump.readers[0], "SELECT * FROM shop.a")
        with pytest.raises(Temporary, match="Lock wait timeout"):
            sql(PRIMARY, "SET lock_wait_timeout = 1", SWAP)
        check()
        monkeypatch.setenv("TIPHYS_WORKFLOW", "recover-table-abcde")
        sql(PRIMARY, SWAP)
        wait_until_applied()
        with pytest.raises(SnapshotLost):
            check()


def leave_group(server):
    """Cause an election without a time in which the primary is unreachable. The new primary then holds statements."""
    sql(server.address, "STOP GROUP_REPLICATION")


@pytest.mark.soak
@pytest.mark.parametrize("lose", [Server.kill, leave_group])
def test_source_with_a_blocked_applier_replaces_a_lost_primary(backup, tmp_path, monkeypatch, lose):
    monkeypatch.setattr(watchdog, "BLOCKED_SECONDS", 600)
    primary, source, _ = addresses = [f"{own_subnet(98)}.{number}" for number in (21, 22, 23)]
    with mysql_group(tmp_path, addresses) as servers:
        sql(source, "SET GLOBAL group_replication_member_weight = 90")
        sql(primary, *SHOP)
        wait_until_applied(source, primary)
        with backup.running(addresses=addresses):
            sql(primary, "ALTER TABLE shop.big ADD COLUMN late INT")
            eventually(lambda: sql(source, WAITING), "the applier to wait")
            lose(servers[0])
            eventually(lambda: sql(source, "SELECT @@super_read_only") == [(0,)], "the failover", 120, 0.5)
            sql(source, "UPDATE shop.big SET late = 1")
        with pytest.raises(Temporary):
            _ = backup.manifest
        assert not backup.folders


@pytest.fixture
def cloning_group(tmp_path):
    addresses = [f"{own_subnet(98)}.{number}" for number in (31, 32, 33)]
    with mysql_group(tmp_path, addresses) as servers:
        for address in addresses:
            install = "INSTALL PLUGIN clone SONAME 'mysql_clone.so'"
            restore = "SET GLOBAL super_read_only = @old"
            sql(address, "SET @old = @@super_read_only, GLOBAL super_read_only = OFF", install, restore)
        sql(addresses[0], *SHOP)
        wait_until_applied(addresses[1], addresses[0])
        yield servers


def physical_backup(servers, bucket, pod):
    arguments = topology_of([server.address for server in servers]), ROOT, bucket, "tiphys", Selection()
    return back_up(BackupJob(*arguments, parallel=1, keyring=Keyring.read(KEY), physical=True, server=pod))[0]


@pytest.mark.soak
def test_physical_backup_that_blocks_the_applier_starts_again_and_delays_ddl(cloning_group, bucket, monkeypatch):
    primary, source, _ = (server.address for server in cloning_group)
    monkeypatch.setattr(monitor, "BLOCKED_SECONDS", 0.1)
    locked = []

    def add_index():
        locked.append(bool(sql(primary, LOCKED)))
        if not locked[-1]:
            sql(primary, "ALTER TABLE shop.a ADD INDEX (x)")
            wait_until_applied(source, primary)

    at_stage(monkeypatch, Stage.PAGE_COPY, add_index)
    manifest = physical_backup(cloning_group, bucket, "member-1")
    assert (locked, GtidSet.parse(manifest.gtid_executed)) == ([False, True], gtids(primary))


@pytest.mark.soak
def test_switchover_does_not_wait_for_a_physical_backup_of_the_primary(cloning_group, bucket, monkeypatch):
    primary, other, _ = (server.address for server in cloning_group)
    at_stage(monkeypatch, Stage.PAGE_COPY, lambda: switch_to(other, primary))
    with pytest.raises(Temporary, match="switchover"):
        physical_backup(cloning_group, bucket, "member-0")
    assert sql(other, "SELECT @@super_read_only") == [(0,)]


@pytest.mark.soak
@pytest.mark.parametrize("lose", [Server.kill, leave_group])
def test_physical_backup_releases_a_blocked_applier_if_the_primary_is_lost(cloning_group, bucket, monkeypatch, lose):
    primary, source, _ = (server.address for server in cloning_group)
    monkeypatch.setattr(monitor, "BLOCKED_SECONDS", 600)
    sql(source, "SET GLOBAL group_replication_member_weight = 90")

    def fail_over():
        sql(primary, "ALTER TABLE shop.a ADD INDEX (x)")
        waiting = "SELECT 1 FROM information_schema.processlist WHERE state RLIKE '^(altering table|Waiting for clone)'"
        eventually(lambda: sql(source, waiting), "the applier to wait")
        lose(cloning_group[0])
        eventually(lambda: sql(source, "SELECT @@super_read_only") == [(0,)], "the failover", 120, 0.5)

    at_stage(monkeypatch, Stage.PAGE_COPY, fail_over)
    with pytest.raises(Temporary, match="during a failover"):
        physical_backup(cloning_group, bucket, "member-1")
    sql(source, "INSERT INTO shop.a (id) VALUES (0)")
