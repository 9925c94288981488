"""Tests of diverged members: detection, refusals, evidence retention, and cleanup that keeps appliers running."""

import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest

from steps.backups.catalog.listing import read_catalog
from steps.backups.status.divergence import diverged_findings
from steps.clients.mysql.binlog import recent_commits
from steps.clients.mysql.connection import query, session
from steps.clients.s3.bucket import Bucket
from steps.cluster.health.data import judge_divergence
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.state import ledger as ledger_table
from steps.cluster.state.divergence import compare_members
from steps.cluster.state.topology import read_topology
from steps.cluster.state.waiting import read_cluster
from steps.core.errors import BadParameters, Refused
from steps.drills.faults.registry import FAULTS
from steps.drills.guards import read_facts, refusals
from steps.drills.workload.attempts import Attempt, Outcome
from steps.drills.workload.verification import verify
from steps.drills.workload.write_clients import ClientHistory, ClientRecord
from steps.orchestration.rollback.step import roll_back_run
from steps.runbooks.backup.step import backup
from steps.runbooks.reap.step import reap
from tests.help.backups.binlogs import sql
from tests.help.cluster.group_cluster import make_cluster
from tests.help.mysql.divergence import (
    catch_up,
    commit_empty,
    executed,
    insert,
    next_gtid,
    on_secondary,
    purge,
    stopped,
)
from tests.help.mysql.divergence import shop as shop  # Imported as a pytest fixture.
from tests.help.mysql.group import GROUP, ROOT
from tests.help.waiting import eventually

pytestmark = pytest.mark.timeout(900)
PODS = ["demo-0", "demo-1", "demo-2"]


class ThreeWrites(ClientHistory):
    run, cluster = "run-1", "demo"
    clients = [ClientRecord(0, "write", [Attempt(n, 0.0, 0.1, Outcome.ACKNOWLEDGED, 0, "s") for n in range(3)])]


@pytest.fixture(scope="module")
def kube(group, kube):
    make_cluster(kube)
    return kube


@contextmanager
def primary(group):
    with session(group[0].address, 3306, ROOT) as connection:
        yield connection


def write_ledger(group, run):
    with primary(group) as connection:
        ledger_table.prepare(connection, run)
        query(connection, "INSERT INTO tiphys.ledger VALUES (%s, 0, 0), (%s, 0, 1), (%s, 0, 2)", [run] * 3)
    catch_up(group)


def lose_row(server, run):
    on_secondary(server, "SET sql_log_bin = 0", f"DELETE FROM tiphys.ledger WHERE run = '{run}' AND attempt = 1")


def rows(group, run, table="tiphys.ledger"):
    catch_up(group)
    return [sql(item, f"SELECT COUNT(*) FROM {table} WHERE run = '{run}' AND client = 0")[0][0] for item in group]


def undo(run):
    roll_back_run.function(namespace="tiphys", cluster="demo", workflow=run, keep_ledger=False)


def compared(kube):
    return compare_members(read_topology(ClusterHandle(kube, "demo")), ROOT)


def assert_agree(kube, group, transactions=1):
    catch_up(group)
    result = compared(kube)
    assert (result.differences, result.skipped, result.compared) == ([], [], PODS)
    assert result.transactions >= transactions


def findings(kube, errant=None):
    comparison = compared(kube)
    found = diverged_findings(kube, read_cluster(ClusterHandle(kube, "demo", ROOT)), ROOT, errant or {}, comparison)
    return found or judge_divergence(comparison)


def advised(kube, errant=None):
    return [each.runbook or "manual" for finding in findings(kube, errant) for each in finding.advice]


def back_up(**options):
    defaults = {"include": "shop", "exclude": None, "parallel": 1, "method": "tiphys", "server": None}
    limits = {"rate_limit": 0, "lock_timeout": 60, "memory": 256}
    return backup.call(namespace="tiphys", cluster="demo", **defaults | limits | options)


@pytest.mark.variation
def test_blocked_member_is_reported_with_its_backlog(kube, group, monkeypatch):
    monkeypatch.setattr("steps.drills.workload.verification.CATCH_UP_SECONDS", 3)
    write_ledger(group, "run-1")
    with session(group[2].address, 3306, ROOT) as blocker:
        query(blocker, "LOCK TABLES tiphys.ledger READ")
        for number in range(7):
            sql(group[0], f"INSERT INTO tiphys.ledger VALUES ('run-1', 1, {number})")
        [copy] = [each for each in verify(kube, ThreeWrites()).copies if each.pod == "demo-2"]
    undo("run-1")
    assert copy.is_behind and "demo-2 was 7 transactions behind and applied 0.0 per second" in copy.note


@pytest.mark.variation
@pytest.mark.parametrize("verified", [True, False], ids=["after-the-report", "after-termination"])
def test_differing_rows_survive_undo_reap_and_a_later_run(kube, group, verified):
    write_ledger(group, "run-1")
    lose_row(group[2], "run-1")
    if verified:
        for _ in range(2):
            assert [vars(item) for item in verify(kube, ThreeWrites()).diverged] == [
                {"client": 0, "sequence": 1, "missing_on": ["demo-2"]}
            ]
        undo("run-1")
    assert reap.function(namespace="tiphys").reaped == 0
    assert rows(group, "run-1") == [3, 3, 2]

    write_ledger(group, "run-2")
    undo("run-2")
    ((table,),) = sql(group[0], "SHOW TABLES IN tiphys")
    assert rows(group, "run-1", f"tiphys.{table}") == [3, 3, 2]
    (finding,) = findings(kube)
    assert finding.severity == "critical" and f"run-1 in tiphys.{table}" in finding.seen
    assert "demo-2: 2 rows" in finding.seen

    on_secondary(group[2], "SET sql_log_bin = 0", f"INSERT INTO tiphys.{table} VALUES ('run-1', 0, 1)")
    repaired = findings(kube)
    assert {item.severity for item in repaired} == {"ok"} and "you can drop" in repaired[-1].seen


@pytest.mark.variation
def test_member_that_lacks_rows_and_misses_the_cleanups_rejoins(kube, group):
    for run in ("kept", "run-1", "run-2"):
        write_ledger(group, run)
        lose_row(group[2], run)
    with stopped(group, 2), primary(group) as connection:
        ledger_table.keep(connection, "kept")
        ledger_table.prepare(connection, "run-1")  # Simulate a retry of `run-1`.
        undo("run-2")
        assert query(connection, "SELECT DISTINCT run FROM tiphys.ledger") == [("kept",)]
        assert len(ledger_table.ids(connection, "kept")) == 3
        assert ledger_table.clear_all(connection, ["kept"]) == ["kept"]
        assert compared(kube).skipped == ["demo-2 (it is not an ONLINE member)"]
    assert_agree(kube, group)
    assert sql(group[2], "SHOW SCHEMAS LIKE 'tiphys'") == []


@pytest.mark.slow
def test_reused_gtid_is_critical_and_is_avoided_by_backups(kube, group, bucket, monkeypatch):
    with stopped(group, 2):
        gtid = next_gtid(group[0])
        on_secondary(group[2], *commit_empty(gtid))
        sql(group[0], insert(), insert())
    sql(group[0], "FLUSH LOCAL BINARY LOGS", *[insert()] * 20)
    catch_up(group)
    assert executed(group[0]) == executed(group[2]) and read_topology(ClusterHandle(kube, "demo")).is_whole

    (finding,) = findings(kube)
    assert finding.severity == "critical" and [each.risk for each in finding.advice] == ["none", "data-loss"]
    assert f"first {gtid} (demo-0: one from " in finding.seen and "demo-2: an empty one" in finding.seen
    assert any(
        gtid in reason for reason in refusals(read_facts(ClusterHandle(kube, "demo"), "run-1")[0], FAULTS["crash"])
    )
    for options in ({"server": "demo-2"}, {"method": "operator"}):
        with pytest.raises(Refused, match="could read such a member"):
            back_up(**options)
    with pytest.raises(BadParameters, match="Set server"):
        back_up(allow_diverged=True)
    monkeypatch.setattr(Bucket, "from_environment", lambda connections: bucket)
    taken = back_up(allow_diverged=True, server="demo-2")
    catalog = read_catalog(bucket)
    (marked,) = [backup for backup in catalog.backups if backup.name == taken.backup]
    assert taken.rows == 21 and marked.diverged and marked not in catalog.latest("demo", marked.namespace)
    assert advised(kube) == ["backup", "rebuild-member"], "a partial backup does not cover the member"
    time.sleep(1)  # Backups are named by the second.
    sound = back_up()
    assert sound.rows == 22 and read_catalog(bucket).latest("demo", "tiphys")[0].name == sound.backup


@pytest.mark.soak
def test_primary_that_differs_from_all_others_is_left_to_a_person(kube, group):
    with stopped(group, 1), stopped([group[0], group[2]], 1):
        for server in group[1:]:
            on_secondary(server, *commit_empty(next_gtid(group[0])))
        sql(group[0], insert())
    assert advised(kube) == ["backup"] * 3 + ["manual"]
    with pytest.raises(Refused, match="unknown which side is right"):
        back_up()


@pytest.mark.soak
def test_member_whose_applier_failed_is_backed_up_once(kube, group, bucket, monkeypatch):
    monkeypatch.setattr(Bucket, "from_environment", lambda connections: bucket)
    catch_up(group)
    on_secondary(group[2], "SET sql_log_bin = 0", "INSERT INTO shop.t (id) VALUES (1), (2)")
    sql(group[0], "INSERT INTO shop.t (id) VALUES (1)")
    try:
        eventually(lambda: read_topology(ClusterHandle(kube, "demo")).member_in_pod("demo-2") is None)
        assert "error 1062" in findings(kube)[0].seen and advised(kube) == ["backup", "rebuild-member"]
        taken = back_up(allow_diverged=True, server="demo-2", include=None)
        assert taken.rows == 2 and taken.backup not in [
            each.name for each in read_catalog(bucket).latest("demo", "tiphys")
        ]
        assert advised(kube) == ["rebuild-member"]
        assert advised(kube, {"demo-2": next_gtid(group[0])}) == ["backup", "rebuild-member"]
        kube.delete("secrets", "tiphys-diverged-backup-demo-2")
    finally:
        sql(group[2], "STOP GROUP_REPLICATION")
        on_secondary(group[2], "SET sql_log_bin = 0", "DELETE FROM shop.t")
        group[2].join()


def test_unusual_transactions_and_a_switchover_are_not_divergence(kube, group):
    sql(group[1], "SET GLOBAL binlog_rows_query_log_events = ON")
    try:
        sql(
            group[0],
            *("XA START 'x'", insert(), "XA END 'x'", "XA PREPARE 'x'", "XA COMMIT 'x'"),
            *("CREATE TABLE IF NOT EXISTS shop.t (id INT)", "ANALYZE TABLE shop.t", "DROP TABLE IF EXISTS shop.none"),
            *("SET original_commit_timestamp = 0", insert()),
            *("SET original_commit_timestamp = 1500000000000000", insert()),
            *("SET binlog_transaction_compression = ON", insert(5000), insert(2_000_000)),
            *("SET gtid_next = 'AUTOMATIC:tagged'", insert()),
        )
        for number in (1, 0):
            sql(group[number], "SELECT group_replication_set_as_primary(@@server_uuid)", insert())
    finally:
        sql(group[1], "SET GLOBAL binlog_rows_query_log_events = OFF")
    assert_agree(kube, group, 12)


@pytest.mark.variation
def test_empty_transactions_with_different_times_are_not_divergence(kube, group):
    with stopped(group, 2):
        empty = ("SET binlog_transaction_compression = ON", *commit_empty(next_gtid(group[0])))
        on_secondary(group[2], *empty)
        sql(group[0], *empty)
    assert_agree(kube, group, 3)


def test_lagging_member_is_compared_up_to_its_position(kube, group):
    catch_up(group)
    with session(group[2].address, 3306, ROOT) as blocker:
        query(blocker, "LOCK TABLES shop.t READ")
        sql(group[0], insert(), "FLUSH LOCAL BINARY LOGS", insert())
        result = compared(kube)
        assert executed(group[2]) != executed(group[0])
    assert (result.differences, result.compared) == ([], PODS)


def test_member_without_binary_logs_is_reported_as_not_compared(kube, group):
    catch_up(group)
    purge(group[0])
    assert [(item.severity, "demo-0" in item.seen) for item in findings(kube)] == [("ok", False), ("unknown", True)]
    sql(group[0], insert())
    assert_agree(kube, group)


def test_transfer_limit_skips_older_transactions_and_keeps_the_latest(group, monkeypatch):
    monkeypatch.setattr(recent_commits, "TRANSFER_BYTES", 100_000)
    sql(group[0], *[insert(60_000)] * 60)
    gtids = executed(group[0])
    commits = recent_commits.read_recent_commits(group[0].address, ROOT, gtids)
    assert len(commits) < 15 and (GROUP, gtids.parts[GROUP][0][1]) in commits


@pytest.mark.soak
def test_no_difference_under_writes_or_after_a_crash(kube, group):
    def write():
        while not done:
            sql(group[0], *[insert(100)] * 20)

    done = False
    with ThreadPoolExecutor(1) as pool:
        writer = pool.submit(write)
        try:
            assert all(compared(kube).differences == [] for _ in range(10))
        finally:
            done = True
        writer.result()

    group[0].kill()
    (survivor,) = eventually(
        lambda: [item for item in group[1:] if sql(item, "SELECT @@super_read_only") == [(0,)]], seconds=180
    )
    sql(survivor, insert(), insert())
    group[0].start()
    group[0].wait()
    group[0].join()
    sql(group[0], "SELECT group_replication_set_as_primary(@@server_uuid)", insert())
    assert_agree(kube, group, 200)
