"""Tests that a restore skips the binary log only while no other server needs the rows.

A member that has missed rows must leave the group.
"""

import itertools

import pytest

from steps.backups.dump_format.source import FolderSource
from steps.backups.loading import unlogged
from steps.backups.loading.rows import Target
from steps.backups.restoring.load import restore_from
from steps.clients.mysql.connection import query, session
from steps.clients.mysql.held_gtids import executed
from tests.help.backups.sample_dump import SAMPLE_DUMP, assert_restored
from tests.help.killing import Killed
from tests.help.local.platform import own_subnet
from tests.help.mysql.group import MEMBER, ROOT, mysql_group
from tests.help.runbooks.replace import die
from tests.help.waiting import eventually

# A restore checks for other servers before the load, before the first chunk, and before committing that chunk.
CHECKS_UNTIL_FIRST_COMMIT = 3


@pytest.fixture
def connection(server):
    with session(MEMBER, 3306, ROOT) as opened:
        for each in ("SCHEMA IF EXISTS shop", "SCHEMA IF EXISTS tiphys", "USER IF EXISTS shopper"):
            query(opened, f"DROP {each}")
        assert unlogged.purge_binary_logs(opened)
        yield opened


def restore(is_alone, host=MEMBER):
    restore_from(FolderSource(SAMPLE_DUMP), Target(host, ROOT, is_alone=is_alone), name="vector", only=[], parallel=1)


def alone_for(checks, then=lambda: False):
    count = itertools.count()
    return lambda: next(count) < checks or then()


def logged_writes(connection, table):
    files = [row[0] for row in query(connection, "SHOW BINARY LOGS")]
    events = [event for file in files for event in query(connection, "SHOW BINLOG EVENTS IN %s", [file])]
    return sum(event[2] == "Table_map" and f"({table}" in event[5] for event in events)


def chunks_with_rows(connection):
    return query(connection, "SELECT COUNT(*) FROM tiphys.restore_chunks WHERE loaded_rows")[0][0]


def test_a_lone_server_logs_no_rows(connection):
    restore(lambda: True)
    assert_restored(connection)
    assert logged_writes(connection, "shop.") == 0
    assert (unlogged.MARKERS,) not in query(connection, "SHOW TABLES IN tiphys")


def test_server_that_is_not_alone_logs_all_rows_and_keeps_its_binlog(connection):
    purged = query(connection, "SELECT @@gtid_purged")
    restore(unlogged.never_alone)
    assert logged_writes(connection, "shop.") == chunks_with_rows(connection) > 1
    assert query(connection, "SELECT @@gtid_purged") == purged


@pytest.mark.variation
def test_open_transaction_is_retried_with_logging_if_server_is_added(connection):
    restore(alone_for(CHECKS_UNTIL_FIRST_COMMIT + 1))
    assert_restored(connection)
    assert logged_writes(connection, "shop.") == chunks_with_rows(connection) - 1


def test_all_rows_are_logged_if_the_log_cannot_be_purged(connection, monkeypatch):
    monkeypatch.setattr(unlogged, "query", lambda to, sql, *rest: "PURGE" in sql or query(to, sql, *rest))
    monkeypatch.setattr(unlogged, "PURGE_PAUSE_SECONDS", 0)
    restore(lambda: True)
    assert logged_writes(connection, "shop.") == chunks_with_rows(connection)


@pytest.mark.variation
def test_each_attempt_invalidates_clones_and_last_one_checks_markers(connection):
    for _ in range(2):
        cloned = executed(connection)
        with pytest.raises(Killed):
            restore(alone_for(CHECKS_UNTIL_FIRST_COMMIT, then=die))
        assert query(connection, "SELECT GTID_SUBSET(@@gtid_purged, %s)", [str(cloned)]) == [(0,)]
    restore(unlogged.never_alone)
    assert_restored(connection)
    assert logged_writes(connection, f"tiphys.{unlogged.MARKERS}") == 1


@pytest.mark.variation
def test_a_member_that_missed_rows_leaves_the_group(tmp_path):
    primary, other = (f"{own_subnet(83)}.{number}" for number in (41, 42))
    state = "SELECT member_state FROM performance_schema.replication_group_members WHERE member_id = @@server_uuid"
    with mysql_group(tmp_path, [primary, other]), session(other, 3306, ROOT) as connection:
        restore(alone_for(CHECKS_UNTIL_FIRST_COMMIT), primary)
        eventually(lambda: query(connection, state) == [("ERROR",)], "the member to leave the group")
        errors = "SELECT last_error_number FROM performance_schema.replication_applier_status_by_worker"
        assert (1032,) in query(connection, errors)
        assert query(connection, "SELECT phase FROM tiphys.restores") == [("rows",)]
