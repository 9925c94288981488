"""Tests of backups from secondaries whose appliers a client blocks."""

import time
from contextlib import ExitStack
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from steps.backups.catalog.listing import finished_backups
from steps.backups.dump_format.server_schema import Selection
from steps.backups.dumping.watchdog import read_waiters
from steps.backups.encryption import Keyring
from steps.clients.mysql.connection import query, session
from steps.clients.mysql.gtid import GtidSet
from steps.cluster.state.topology import majority_topology, read_views
from steps.core.errors import Incomplete, StepError
from steps.runbooks.backup import catch_up
from steps.runbooks.backup.operator import backup as operator_backup
from steps.runbooks.backup.step import BackupJob, _outputs, back_up
from tests.help.backups.binlogs import sql
from tests.help.backups.physical import KEY
from tests.help.backups.server import unique_cluster, wait_for_a_free_name
from tests.help.mysql.group import ROOT
from tests.help.waiting import eventually

METHODS = pytest.mark.parametrize("physical", [False, True], ids=["dump", "physical"])
WAITING = "SELECT 1 FROM performance_schema.threads WHERE processlist_state = 'Waiting for table metadata lock'"


def gtids(server):
    return sql(server, "SELECT @@global.gtid_executed")[0][0]


def now():
    return datetime.now(UTC).replace(microsecond=0)


@pytest.fixture(scope="module")
def clone_plugin(group):
    def on_all(statement):
        sql(group[0], statement)
        for server in group[1:]:
            sql(server, "SET GLOBAL super_read_only = OFF", statement, "SET GLOBAL super_read_only = ON")

    on_all("INSTALL PLUGIN clone SONAME 'mysql_clone.so'")
    yield
    on_all("UNINSTALL PLUGIN clone")


@pytest.fixture
def job(group, clone_plugin, bucket, monkeypatch):
    monkeypatch.setattr(catch_up, "WAIT_SECONDS", 1)
    sql(group[0], "DROP SCHEMA IF EXISTS shop", "CREATE SCHEMA shop", "CREATE TABLE shop.t (id SERIAL PRIMARY KEY)")
    pods = {f"member-{number}": server.address for number, server in enumerate(group)}
    topology = majority_topology(unique_cluster(), 3, *read_views(pods, ROOT, timeout=30))
    return BackupJob(topology, ROOT, bucket, "tiphys", Selection(("shop",)), 1, keyring=Keyring.read(KEY))


@pytest.fixture
def block(group):
    """A function that locks the table on some members and changes it on the primary. It returns the lock holders."""
    with ExitStack() as stack:

        def block(*numbers, change="INSERT INTO shop.t VALUES ()"):
            holders = [stack.enter_context(session(group[number].address, 3306, ROOT)) for number in numbers]
            for holder in holders:
                query(holder, "DO WAIT_FOR_EXECUTED_GTID_SET(%s)", [gtids(group[0])])
                query(holder, "LOCK TABLES shop.t READ")
            sql(group[0], change)
            eventually(lambda: all(sql(group[number], WAITING) for number in numbers))
            return holders

        yield block


def release_during_the_wait(monkeypatch, holder):
    monkeypatch.setattr(catch_up, "WAIT_SECONDS", 60)
    monkeypatch.setattr(catch_up, "log", lambda *_, **__: query(holder, "UNLOCK TABLES"))


@METHODS
@pytest.mark.quick_cases("dump")
def test_backup_waits_for_any_secondary(group, job, block, monkeypatch, physical):
    release_during_the_wait(monkeypatch, block(1, 2)[1])
    started = now()
    manifest, _ = back_up(replace(job, physical=physical))
    assert (manifest.pod, manifest.behind) == ("member-2", "")
    assert GtidSet.parse(manifest.gtid_executed) == GtidSet.parse(gtids(group[0]))
    assert started <= manifest.data_time < datetime.fromisoformat(manifest.begin)


@METHODS
@pytest.mark.variation
def test_backup_of_a_diverged_member_has_the_time_of_its_data(job, block, physical):
    before = now()
    block(1)
    after = now()
    wait_for_a_free_name()
    manifest, seconds = back_up(replace(job, physical=physical, server="member-1", diverged=True))
    (listed,) = (each for each in finished_backups(job.bucket) if each.name == manifest.name)
    assert before <= listed.data_time == manifest.data_time <= after
    assert "member-1 lacked 1 transaction" in _outputs(manifest, seconds).behind
    with pytest.raises(Incomplete, match="member-1 lacked 1 transaction"):
        _outputs(replace(manifest, diverged=False), seconds)


@pytest.mark.variation
@pytest.mark.parametrize("server", ["secondary", "member-1"])
def test_chosen_server_that_lags_fails_the_backup_with_advice_that_works(job, block, server):
    holders = block(1, 2)
    sessions = "|".join(str(holder.connection_id) for holder in holders)
    with pytest.raises(StepError, match=f"lacks 1 transaction.*session ({sessions}) .*set server=primary"):
        back_up(replace(job, server=server))
    assert back_up(replace(job, server="primary"))[0].rows == 1


@pytest.mark.parametrize(
    ("physical", "change"),
    [
        (False, "INSERT INTO shop.t VALUES ()"),
        (False, "ALTER TABLE shop.t ADD n INT"),
        (True, "INSERT INTO shop.t VALUES ()"),
    ],
    ids=["rows", "ddl", "physical"],
)
@pytest.mark.quick_cases("rows")
def test_default_backup_reads_the_primary_if_no_secondary_catches_up(group, job, block, monkeypatch, physical, change):
    holders = block(1, 2, change=change)
    offered = []
    monkeypatch.setattr(catch_up, "offer", offered.append)
    manifest, _ = back_up(replace(job, physical=physical))
    assert (manifest.pod, manifest.behind) == ("member-0", "")
    assert GtidSet.parse(manifest.gtid_executed) == GtidSet.parse(gtids(group[0]))
    [advice] = offered
    assert "reads the primary" in advice.reason
    assert any(f"session {holder.connection_id} " in advice.reason for holder in holders)


@pytest.mark.variation
def test_snapshot_is_not_blamed_for_the_table_lock_of_a_client(group, job, block):
    block(1)
    with session(group[1].address, 3306, ROOT) as reader:
        query(reader, "BEGIN")
        query(reader, "TABLE shop.t")
        assert read_waiters(reader, [reader.connection_id]) == []


@pytest.mark.variation
def test_base_avoids_the_next_primary_and_its_member_is_awaited(job, block, monkeypatch):
    job = replace(job, physical=True, differential=True)
    monkeypatch.setattr(catch_up, "WAIT_SECONDS", 60)
    with monkeypatch.context() as patch:
        patch.setattr(catch_up, "FIRST_CHOICE_SECONDS", 60)
        base, _ = back_up(job)
    assert base.pod == "member-2"
    release_during_the_wait(monkeypatch, *block(2))
    differential, _ = back_up(job)
    assert differential.base.name == base.name and not differential.behind
    monkeypatch.undo()
    monkeypatch.setattr(catch_up, "WAIT_SECONDS", 3)
    block(2)
    other, _ = back_up(job)
    assert other.is_base and (other.pod, other.behind) == ("member-1", "")


@pytest.mark.variation
def test_operator_starts_after_all_secondaries_have_caught_up(group, job, block, monkeypatch):
    def start(*_, **__):
        assert gtids(group[2]) == gtids(group[0])
        raise InterruptedError

    release_during_the_wait(monkeypatch, *block(2))
    monkeypatch.setattr(operator_backup, "back_up", start)
    monkeypatch.setattr(operator_backup, "names_in_secrets", lambda *_: ())
    environment = {"S3_BUCKET": "tests", "AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "secret"}
    with pytest.raises(InterruptedError):
        operator_backup.back_up_by_operator(
            None, job.topology, ROOT, job.bucket, environment, include=(), exclude=(), parallel=1
        )


@pytest.mark.variation
def test_dump_of_an_earlier_attempt_is_not_behind(group, job):
    begin = now() - timedelta(seconds=1)
    held = gtids(group[0])
    sql(group[0], "INSERT INTO shop.t VALUES ()")
    freshness = catch_up.CatchUp(job.topology, ROOT).freshness("member-1", held, begin)
    assert (freshness.complete_until, freshness.behind) == (begin, "")


@pytest.mark.variation
def test_last_applied_transaction_counts_if_the_missing_one_is_purged(group, job, block):
    before = now()
    sql(group[0], "INSERT INTO shop.t VALUES ()")
    after = now()
    time.sleep(1)
    block(1)
    newest = sql(group[0], "FLUSH BINARY LOGS", "SHOW BINARY LOG STATUS")[0][0]
    purge = f"PURGE BINARY LOGS TO '{newest}'"
    eventually(lambda: len(sql(group[0], purge, "SHOW BINARY LOGS")) == 1)
    manifest, _ = back_up(replace(job, server="member-1", diverged=True))
    assert manifest.behind and before <= manifest.data_time <= after
