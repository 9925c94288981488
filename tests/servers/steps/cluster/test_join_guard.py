"""Tests of the join guard, and of the manual's reproduction of MySQL's bug, against a real group."""

import re
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import pytest

from steps.backups.dumping.watchdog import read_waiters
from steps.clients.mysql.connection import query, session
from steps.cluster.health.join_guard import check_join_guard
from steps.cluster.locks.record import ClusterLock
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.policy.declaration import JOIN_GUARD
from steps.cluster.operations import join_guard, join_guard_event
from steps.cluster.operations.join_guard import guarding_joins
from steps.cluster.operations.join_guard_event import reconcile_guard_events
from steps.cluster.state import join_guard as guard_sql
from steps.cluster.state.events import read_group_events
from steps.cluster.state.join_guard import LAST_CERTIFIED_SQL, STATEMENT, read_guard_event
from steps.cluster.state.topology import read_topology
from steps.core.declare import TargetOptions
from steps.core.errors import StepError
from steps.core.runbook import Declaration, Disruption, declarations
from steps.orchestration.frame.change import Change
from steps.orchestration.frame.plan import Plan
from steps.orchestration.rollback.step import roll_back
from tests.help import PROJECT
from tests.help.backups.binlogs import sql
from tests.help.cluster.group_cluster import make_cluster
from tests.help.mysql.divergence import catch_up, executed, on_secondary, purge, stopped
from tests.help.mysql.group import GROUP, ROOT
from tests.help.mysql.sessions import busy_schema
from tests.help.runbooks.end_sessions import follow_cure
from tests.help.waiting import eventually

pytestmark = pytest.mark.timeout(900)
MANUAL = Path(__file__).parents[4] / "docs/join-guard.md"
WRITE = "DROP SCHEMA IF EXISTS bug"
PROMOTE = "SELECT group_replication_set_as_primary(@@server_uuid)"


@pytest.fixture(scope="module", autouse=True)
def objects(kube, group):
    make_cluster(kube)


def tag(server):
    sql(server, "SET gtid_next = 'AUTOMATIC:mysqlsh'", WRITE)


def wait_for_guard(server):
    eventually(lambda: "mysqlsh" not in (last := sql(server, LAST_CERTIFIED_SQL)[0][0]) and has(server, last))


def has(server, gtid):
    return sql(server, f"SELECT GTID_SUBSET('{gtid}', @@global.gtid_executed)") == [(1,)]


@contextmanager
def untagged_writes(server, expected):
    before = executed(server)
    yield
    time.sleep(5 * join_guard.POLL_SECONDS)
    assert sum(gtid.source != f"{GROUP}:mysqlsh" for gtid in executed(server) - before) == expected


def test_guard_writes_once_after_a_tagged_transaction_and_follows_the_primary(kube, group):
    sql(group[0], WRITE)
    schemas = sql(group[0], "SHOW SCHEMAS")
    with guarding_joins(ClusterHandle(kube, "demo")):
        with untagged_writes(group[0], 1):
            sql(group[0], WRITE)
        for server in (group[1], group[0]):
            sql(server, PROMOTE)
            with untagged_writes(server, 1):
                tag(server)
                wait_for_guard(server)
    with untagged_writes(group[0], 0):
        tag(group[0])
    assert sql(group[0], "SHOW SCHEMAS") == schemas


def test_earlier_tagged_transaction_is_followed_once_a_backup_has_ended(kube, group):
    tag(group[0])
    with session(group[0].address, 3306, ROOT) as backup:
        query(backup, "LOCK INSTANCE FOR BACKUP")
        with pytest.raises(Exception, match="Lock wait timeout"):
            sql(group[0], "SET lock_wait_timeout = 1", "CREATE USER joiner")
        with guarding_joins(ClusterHandle(kube, "demo")):
            for _ in range(10):
                time.sleep(join_guard.POLL_SECONDS)
                assert STATEMENT not in str(query(backup, "SHOW PROCESSLIST"))
            query(backup, "UNLOCK INSTANCE")
            wait_for_guard(group[0])


def test_read_only_server_does_not_log_the_statement(group):
    with pytest.raises(StepError, match="super-read-only"), session(group[1].address, 3306, ROOT) as connection:
        query(connection, STATEMENT)


def test_missing_cluster_is_only_logged(kube, capsys):
    with guarding_joins(ClusterHandle(kube, "missing")):
        eventually(lambda: "join-guard-interrupted" in capsys.readouterr().err)


@pytest.mark.variation
def test_changes_and_rollbacks_that_join_members_are_guarded(kube, group, monkeypatch):
    def join(*_):
        tag(group[0])
        wait_for_guard(group[0])

    class Restart(Change):
        declaration = Declaration(name="restart", disruptions={"restart": Disruption.RESTART})
        apply = verify = join

        def plan(self):
            return Plan()

        def outputs(self, summary, found):
            return summary

    Restart(TargetOptions(namespace=kube.namespace, cluster="demo")).run()
    monkeypatch.setattr(declarations()["set-config"].rollback.replace(":", "."), join)
    roll_back(kube, kube.cluster("demo"), ClusterLock("run-1", "set-config", "", {}))
    unguarded = {name for name, each in declarations().items() if each.disruptions and not each.joins_members}
    assert unguarded == {"switch-primary", "set-topology"}


def reproduce(group):
    """Follow the manual, and return the transactions that only the joiner has."""
    stop, prepare, write, start = (
        [statement.strip() for statement in re.split(r";(?! END)|//", re.sub("DELIMITER .*", "", block))[:-1]]
        for block in re.findall(r"```sql\n--.*?\n(.*?)```", MANUAL.read_text(), re.DOTALL)
    )
    sql(group[1], *stop)
    sql(group[0], *prepare)
    with ThreadPoolExecutor(1) as pool:
        writes = pool.submit(sql, group[0], *write)
        sql(group[1], *start)
        writes.result()
    states = "SELECT member_state FROM performance_schema.replication_group_members"
    eventually(lambda: sql(group[1], states) == [("ONLINE",)] * 3, seconds=120)
    sql(group[0], WRITE)
    eventually(lambda: not sql(group[1], "SHOW SCHEMAS LIKE 'bug'"))
    time.sleep(0.5)
    return executed(group[1]) - executed(group[0])


@contextmanager
def with_events(kube):
    kube.label("innodbclusters", "demo", {JOIN_GUARD: "on"})
    try:
        assert reconcile_guard_events(ClusterHandle(kube, "demo")) == []
        yield
    finally:
        kube.label("innodbclusters", "demo", {JOIN_GUARD: None})
        assert reconcile_guard_events(ClusterHandle(kube, "demo")) == []


def finding(kube):
    (found,) = check_join_guard(kube.cluster("demo"), read_topology(ClusterHandle(kube, "demo")), ROOT, 5)
    return found


@pytest.mark.variation
def test_client_that_holds_the_events_lock_is_a_finding(kube, group, monkeypatch, tmp_path):
    monkeypatch.setenv("STEP_OUTPUTS", str(tmp_path))
    with busy_schema(group[0], group) as sessions:
        holder = sessions.hold(group[0], "DO GET_LOCK('tiphys.join_guard', 60)")
        tag(group[0])
        with with_events(kube):
            found = finding(kube)
            assert f"session {holder.connection_id} of app@" in found.seen
            follow_cure(*found.advice)
            wait_for_guard(group[0])
            assert finding(kube).seen == "the join guard is on"


@pytest.mark.both_versions
def test_event_guards_every_primary_without_a_step_and_leaves_no_trace(kube, group):
    state = "SELECT @@super_read_only, @@event_scheduler, @@gtid_executed"
    sql(group[0], WRITE)
    catch_up(group)
    before = [sql(server, state) for server in group]
    with with_events(kube):
        assert [sql(server, state) for server in group] == before
        assert read_group_events(read_topology(ClusterHandle(kube, "demo")), ROOT).intended == {}
        for server in (group[2], group[0]):
            sql(server, PROMOTE)
            with untagged_writes(server, 1):
                tag(server)
                wait_for_guard(server)
    assert not any(sql(server, "SELECT 1 FROM information_schema.events") for server in group)
    eventually(lambda: sql(group[0], "SELECT IS_FREE_LOCK('tiphys.join_guard')") == [(1,)])
    with untagged_writes(group[0], 0):
        tag(group[0])


@contextmanager
def slow_commits(server):
    sql(server, "SET GLOBAL binlog_group_commit_sync_delay = 300000")
    try:
        yield
    finally:
        sql(server, "SET GLOBAL binlog_group_commit_sync_delay = 0")


def test_event_does_not_write_while_the_tagged_transaction_is_still_committing(kube, group):
    """An applier would otherwise run the two in parallel, and recovery would not wait for the tagged one."""
    sql(group[0], WRITE)
    with with_events(kube), ThreadPoolExecutor(1) as pool:
        eventually(lambda: sql(group[0], "SELECT IS_FREE_LOCK('tiphys.join_guard')") == [(0,)])
        with slow_commits(group[0]):
            before, ((earlier,),) = executed(group[0]), sql(group[0], LAST_CERTIFIED_SQL)
            pool.submit(tag, group[0])
            eventually(lambda: (last := sql(group[0], LAST_CERTIFIED_SQL)[0][0]) != earlier and "mysqlsh" not in last)
            assert "mysqlsh" in str(executed(group[0]) - before)


def test_event_waits_for_a_backup_and_a_stalled_scheduler_is_started_again(kube, group):
    scheduler = "SELECT processlist_state FROM performance_schema.threads WHERE name = 'thread/sql/event_scheduler'"
    with with_events(kube), session(group[0].address, 3306, ROOT) as backup:
        query(backup, "LOCK INSTANCE FOR BACKUP")
        eventually(lambda: query(backup, scheduler) == [("Waiting for backup lock",)])
        assert not any(map(any, read_waiters(backup, [backup.connection_id]))), "the dump would give up"
        query(backup, "FLUSH TABLES WITH READ LOCK")
        eventually(lambda: not query(backup, scheduler))
        query(backup, "UNLOCK TABLES")
        query(backup, "UNLOCK INSTANCE")
        reconcile_guard_events(ClusterHandle(kube, "demo"))
        eventually(lambda: query(backup, scheduler))


def test_former_primary_does_not_run_the_applications_events_while_it_gets_the_guard(kube, group):
    job = "CREATE EVENT bug.job ON SCHEDULE EVERY 1 SECOND DO INSERT INTO bug.runs VALUES (UUID(), @@server_uuid)"
    sql(group[0], WRITE, "CREATE SCHEMA bug", "CREATE TABLE bug.runs (id CHAR(36) PRIMARY KEY, server CHAR(36))", job)
    try:
        sql(group[1], PROMOTE)
        time.sleep(2.5)  # The job is overdue on the former primary.
        runs = sql(group[0], "SELECT COUNT(*) FROM bug.runs")
        with with_events(kube):
            assert sql(group[0], "SELECT COUNT(*) FROM bug.runs") == runs
    finally:
        sql(group[0], PROMOTE, WRITE)


def test_check_warns_until_a_cluster_with_tags_is_guarded(kube, group):
    tag(group[0])
    unguarded = finding(kube)
    assert unguarded.severity == "warning" and f"{JOIN_GUARD}=on" in unguarded.run
    kube.label("innodbclusters", "demo", {JOIN_GUARD: "on"})
    assert finding(kube).advice[0].runbook == "schedule-binlogs-once"
    with with_events(kube):
        assert finding(kube).severity == "ok"
        sql(group[1], "SET GLOBAL event_scheduler = OFF")
        assert finding(kube).advice[0].parameters["settings"] == "event_scheduler=ON"
        sql(group[1], "SET GLOBAL event_scheduler = ON")


def wait_for_loop(server):
    """Return the connection ID of the event's loop, once it is polling."""
    sleeping = "SELECT id FROM performance_schema.processlist WHERE state = 'User sleep'"
    return eventually(lambda: sql(server, f"{sleeping} AND id = IS_USED_LOCK('tiphys.join_guard')"))


@pytest.mark.variation
@pytest.mark.both_versions
def test_polling_stays_out_of_the_query_logs(kube, group, capsys):
    logs = {"log_queries_not_using_indexes": "ON", "long_query_time": 0, "slow_query_log": "ON", "general_log": "ON"}
    primary = group[0]
    files = [Path(name) for name in sql(primary, "SELECT @@slow_query_log_file, @@general_log_file")[0]]
    sql(primary, *(f"SET GLOBAL {name} = {value}" for name, value in logs.items()))
    try:
        with with_events(kube), guarding_joins(ClusterHandle(kube, "demo")):
            eventually(lambda: "join-guard-started" in capsys.readouterr().err)
            loop = wait_for_loop(primary)
            time.sleep(0.5)
            before = [file.read_text() for file in files]
            time.sleep(2.5)
            assert [file.read_text().removeprefix(old) for file, old in zip(files, before, strict=True)] == ["", ""]
            assert wait_for_loop(primary) == loop
    finally:
        sql(primary, *(f"SET GLOBAL {name} = DEFAULT" for name in logs))


@pytest.mark.variation
@pytest.mark.both_versions
def test_event_reacts_to_a_tagged_transaction_without_its_periodic_check(kube, group, monkeypatch):
    assert "polls = 20" in guard_sql._BODY
    monkeypatch.setattr(guard_sql, "_BODY", guard_sql._BODY.replace("polls = 20", "FALSE"))
    eventually(lambda: sql(group[0], "SELECT IS_FREE_LOCK('tiphys.join_guard')") == [(1,)])
    with with_events(kube):
        loop = wait_for_loop(group[0])
        for _ in range(2):
            tag(group[0])
            wait_for_guard(group[0])
        assert wait_for_loop(group[0]) == loop, "an error has ended the loop"
    with untagged_writes(group[0], 0):
        tag(group[0])


@pytest.mark.variation
@pytest.mark.both_versions
def test_event_of_an_earlier_release_counts_as_a_guard_and_is_replaced(kube, group, monkeypatch):
    def are_current():
        return {
            read_guard_event(member, ROOT).is_current for member in read_topology(ClusterHandle(kube, "demo")).members
        }

    released = (PROJECT / "tests/data/join-guard-0.5.0.sql").read_text()
    monkeypatch.setattr(join_guard_event, "event_definition", lambda _: released)
    tag(group[0])
    with with_events(kube):
        monkeypatch.undo()
        earlier = wait_for_loop(group[0])
        assert are_current() == {False} and finding(kube).severity == "ok"
        assert reconcile_guard_events(ClusterHandle(kube, "demo")) == []
        assert are_current() == {True}
        eventually(lambda: wait_for_loop(group[0]) != earlier)
        tag(group[0])
        wait_for_guard(group[0])


@pytest.mark.soak
def test_joining_member_is_shifted_only_without_the_guard(kube, group):
    try:
        with with_events(kube):
            assert not any(reproduce(group) for _ in range(3))
            with slow_commits(group[0]):
                assert not any(reproduce(group) for _ in range(5))
        with guarding_joins(ClusterHandle(kube, "demo")):
            assert not any(reproduce(group) for _ in range(3))
        assert any(reproduce(group) for _ in range(8)), "this MySQL version may have fixed the bug"
    finally:
        with stopped(group, 1):
            sql(group[1], "RESET REPLICA ALL FOR CHANNEL 'group_replication_applier'")
            on_secondary(group[1], "RESET BINARY LOGS AND GTIDS", f"SET GLOBAL gtid_purged = '{executed(group[0])}'")
        catch_up(group)
        for server in group:
            purge(server)


@pytest.mark.variation
def test_event_whose_definer_was_dropped_is_replaced(kube, group):
    kube.label("innodbclusters", "demo", {JOIN_GUARD: "on"})
    primary = read_topology(ClusterHandle(kube, "demo")).primary
    [server] = [each for each in group if each.address == primary.address]
    try:
        eventually(lambda: not reconcile_guard_events(ClusterHandle(kube, "demo")))
        sql(server, "SET sql_log_bin = OFF", f"ALTER DEFINER = dropped EVENT {guard_sql.EVENT} ENABLE")
        assert not read_guard_event(primary, ROOT).guards_group
        eventually(lambda: not reconcile_guard_events(ClusterHandle(kube, "demo")))
        assert read_guard_event(primary, ROOT).guards_group
    finally:
        kube.label("innodbclusters", "demo", {JOIN_GUARD: None})
        eventually(lambda: not reconcile_guard_events(ClusterHandle(kube, "demo")))
