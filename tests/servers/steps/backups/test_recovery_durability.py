"""Tests of a recovery that does not sync the binary log, and of crashes during its replay."""

import json
import os
from contextlib import contextmanager
from dataclasses import replace

import pytest

from steps.backups.binlogs.replay import channel
from steps.backups.loading.rows import Target
from steps.backups.loading.temporary_settings import put_back
from steps.backups.recovery import conflicts, durability
from steps.backups.recovery.run import check_recovery, recover
from steps.clients.mysql.connection import query
from steps.cluster.state.restores.recovery import read_recovery, remove_channel
from steps.cluster.state.restores.state import SCHEMA
from steps.core.errors import Refused, StepError, Temporary
from steps.orchestration.verification.server_failure import Failure, server_failure
from tests.help.backups.binlogs import Archived, plain_session, purge, sql
from tests.help.backups.recovery import reset
from tests.help.backups.server import test_address
from tests.help.killing import Killed
from tests.help.mysql.group import ROOT, SETTINGS, mysql_group
from tests.help.waiting import eventually

DURABLE = "innodb_flush_log_at_trx_commit=1\nsync_binlog=1\n"
DURABILITY = "SELECT @@sync_binlog, @@innodb_flush_log_at_trx_commit"
ROWS = 20

pytestmark = pytest.mark.slow


@pytest.fixture
def plan(server, bucket):
    """A recovery of ROWS transactions in `app.first`, followed by one in `app.last`."""
    reset(server)
    cluster = Archived([server], bucket)
    cluster.commit(
        "CREATE SCHEMA app", *(f"CREATE TABLE app.{name} (id INT PRIMARY KEY)" for name in ("first", "last"))
    )
    cluster.back_up()
    cluster.commit(*(f"INSERT INTO app.first VALUES ({number})" for number in range(ROWS)))
    cluster.commit("INSERT INTO app.last VALUES (1)")
    cluster.catch_up()
    return cluster.plan()


@pytest.fixture
def lone(tmp_path, monkeypatch):
    """The only member of a group, which syncs each commit."""
    monkeypatch.setattr("tests.help.mysql.group.GROUP", "8a94f357-aab4-11df-86ab-c80aa9420002")
    monkeypatch.setattr("tests.help.mysql.group.SETTINGS", SETTINGS + DURABLE)
    with mysql_group(tmp_path, [test_address(96, 66)]) as (member,):
        yield member


def target_of(member):
    return Target(member.address, ROOT, is_only_server=True)


def record_of(member):
    return json.loads(sql(member, f"SELECT state FROM {SCHEMA}.recovery")[0][0])


def rows_of(member):
    return sql(member, "SELECT (SELECT COUNT(*) FROM app.first), (SELECT COUNT(*) FROM app.last)")[0]


def crash_during_replay(member, plan, monkeypatch, *, lose_unsynced_log):
    """Kill the server before the replay's last transaction, and restart it.

    With `lose_unsynced_log`, the binary log is cut to its size before the replay, as after a crash of the host.
    """
    real_channel = channel._channel

    @contextmanager
    def crashing_channel(*arguments):
        name, size = sql(member, "SHOW BINARY LOG STATUS")[0][:2]
        with plain_session(member) as blocker:
            query(blocker, "LOCK TABLE app.last READ")
            with real_channel(*arguments):
                eventually(lambda: rows_of(member) == (ROWS, 0))
                assert sql(member, DURABILITY) == [(0, 1)]
                sql(member, "FLUSH NO_WRITE_TO_BINLOG ENGINE LOGS")
                member.kill()
                if lose_unsynced_log:
                    os.truncate(member.folder / "data" / name, size)
                yield

    with monkeypatch.context() as patch, pytest.raises(Temporary):
        patch.setattr(channel, "_channel", crashing_channel)
        recover(target_of(member), plan)
    restart(member)


def restart(member):
    member.kill()
    member.start()
    member.wait()
    with plain_session(member) as connection:
        remove_channel(connection)
    member.join(bootstrap=True)


def test_recovery_resumes_after_a_crash_of_mysqld(lone, plan, monkeypatch):
    crash_during_replay(lone, plan, monkeypatch, lose_unsynced_log=False)
    assert sql(lone, DURABILITY) == [(1, 1)]
    purge(lone)  # Purged transactions must not count as lost.
    assert recover(target_of(lone), plan).verdict == "complete"
    assert rows_of(lone) == (ROWS, 1)
    assert sql(lone, DURABILITY) == [(1, 1)]
    assert not sql(lone, "TABLE performance_schema.persisted_variables")
    assert "unsynced_server" not in record_of(lone)


def test_recovery_is_refused_after_a_crash_that_lost_a_part_of_the_binary_log(lone, plan, monkeypatch):
    crash_during_replay(lone, plan, monkeypatch, lose_unsynced_log=True)
    with pytest.raises(Refused, match="binary log has lost .* new cluster name") as refusal:
        recover(target_of(lone), plan)
    assert server_failure(refusal.value) is Failure.INTERRUPTED  # A verification must not blame the backup.
    # Neither a purge nor another restart may hide the loss.
    purge(lone)
    restart(lone)
    with pytest.raises(Refused, match="binary log has lost"):
        check_recovery(target_of(lone), plan, False, False)
    with pytest.raises(Refused, match="binary log has lost"):
        recover(target_of(lone), plan)
    assert not record_of(lone)["done"]


def fail_replay(target, plan, monkeypatch, member):
    """Run a recovery whose replay fails, and return the server's durability settings at that time."""
    seen = []

    def fail(*_):
        seen.extend(sql(member, DURABILITY))
        raise Killed

    with monkeypatch.context() as patch, pytest.raises(Killed):
        patch.setattr(conflicts, "replay", fail)
        recover(target, plan)
    return seen[0]


@pytest.mark.variation
def test_only_a_durable_server_without_others_stops_syncing(lone, plan, monkeypatch):
    assert fail_replay(Target(lone.address, ROOT), plan, monkeypatch, lone) == (1, 1)
    sql(lone, "SET GLOBAL innodb_flush_log_at_trx_commit = 2")
    assert fail_replay(target_of(lone), plan, monkeypatch, lone) == (1, 2)
    sql(lone, "SET GLOBAL innodb_flush_log_at_trx_commit = 1")
    assert fail_replay(target_of(lone), plan, monkeypatch, lone) == (0, 1)
    assert sql(lone, DURABILITY) == [(1, 1)]


@pytest.mark.variation
def test_syncing_resumes_after_a_lost_step(lone, plan, monkeypatch):
    target = target_of(lone)
    fail_replay(target, plan, monkeypatch, lone)
    with plain_session(lone) as connection:
        state = read_recovery(connection)
        sql(lone, "SET GLOBAL sync_binlog = 0")  # A lost step leaves the setting behind.
        put_back(target, state)  # This is what abandon=true calls.
        assert sql(lone, DURABILITY) == [(1, 1)]
        with pytest.raises(Refused, match="no longer the primary"):
            durability.check_binary_log(connection, replace(state, unsynced_server="another"))
    sql(lone, "SET GLOBAL sync_binlog = 0, GLOBAL innodb_flush_log_at_trx_commit = 2")
    with pytest.raises(StepError, match="no longer syncs each commit"):
        recover(target, plan)
    sql(lone, "SET GLOBAL sync_binlog = 0, GLOBAL innodb_flush_log_at_trx_commit = 1")
    assert recover(target, plan).verdict == "complete"
    assert sql(lone, DURABILITY) == [(1, 1)]
