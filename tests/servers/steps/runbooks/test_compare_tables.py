"""Tests of compare-members on three real servers."""

import os
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from uuid import UUID

import pytest

from steps.backups.comparison.members import compare, tables, views
from steps.backups.dumping.applier_hold import applier_hold, next_gtid
from steps.backups.encryption import Keyring
from steps.backups.key_policy import KEY_VARIABLE
from steps.backups.sealed_report import open_files
from steps.clients.mysql.connection import query
from steps.clients.mysql.gtid import GtidSet
from steps.cluster.model import client
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.state.topology import DIFFERENT_ROWS, read_topology
from steps.core.advice import Risk, take_offered
from steps.core.errors import BadParameters, FoundCritical, FoundWarning
from steps.runbooks.compare_members import step
from tests.help.cluster.group_cluster import kube, place, run
from tests.help.killing import Killed
from tests.help.mysql.busy_clients import create_counters, saturated, writing
from tests.help.mysql.group import ROOT
from tests.help.waiting import eventually

__all__ = ["kube", "place"]

FILL = (
    "INSERT INTO c.t WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 900) SELECT i, 'a' FROM n"
)


def executed(server):
    return GtidSet.parse(run(server, "SELECT @@global.gtid_executed")[0][0])


def commit(group, *statements):
    for statement in statements:
        run(group[0], statement)
    eventually(lambda: all(executed(server).contains(executed(group[0])) for server in group[1:]))


def only_on(server, *statements):
    """Change one member without telling the others."""
    with closing(server.connect()) as connection:
        read_only = query(connection, "SELECT @@super_read_only")[0][0]
        for statement in ("SET GLOBAL super_read_only = OFF", "SET sql_log_bin = 0", *statements):
            query(connection, statement)
        query(connection, f"SET GLOBAL super_read_only = {read_only}")


@pytest.fixture
def compared(group, kube, monkeypatch):
    """Create the table c.t, and return a function that runs the step."""
    monkeypatch.setattr(client, "connect", lambda namespace: kube)
    commit(group, "DROP SCHEMA IF EXISTS c", "DROP SCHEMA IF EXISTS busy", "CREATE SCHEMA c")
    commit(group, "CREATE TABLE c.t (id INT PRIMARY KEY, v TEXT)", FILL)

    def call(**values):
        defaults = {"workflow": "run", "include": None, "exclude": None, "rate_limit": 0, "dry_run": False}
        return step.compare_members.call(namespace=kube.namespace, cluster="demo", **defaults | values)

    return call


def differences(compared):
    with pytest.raises(FoundCritical) as raised:
        compared()
    return raised.value.outputs.differences.splitlines()


@pytest.mark.variation
def test_replace_of_a_parent_row_leaves_the_primary_in_the_minority(group, compared):
    commit(
        group,
        "CREATE TABLE c.parent (id INT PRIMARY KEY, v INT)",
        "CREATE TABLE c.child (id INT PRIMARY KEY, u INT, FOREIGN KEY (u) REFERENCES c.parent (id) ON DELETE CASCADE)",
        "INSERT INTO c.parent VALUES (1, 1), (2, 2)",
        "INSERT INTO c.child VALUES (1, 1), (2, 2)",
        "REPLACE INTO c.parent VALUES (1, 9)",
    )
    if len(run(group[0], "TABLE c.child")) == 1:  # This MySQL version does not have the fault of 9.7.4.
        only_on(group[0], "INSERT INTO c.child VALUES (1, 1)")
    with writing(group[0], 1), pytest.raises(FoundCritical, match=r"demo-0 \(the primary\).*may be wrong") as raised:
        compared()
    assert raised.value.outputs.differences == "c.child: 1 row missing on demo-1, demo-2, id = 1 (minority: demo-0)"
    assert (raised.value.outputs.verdict, raised.value.outputs.minority) == ("different", "demo-0")


@pytest.mark.variation
def test_keys_of_differing_rows_are_encrypted_with_the_backup_key(group, compared, tmp_path, monkeypatch, capsys):
    for name, value in {KEY_VARIABLE: "A" * 43 + "=", "S3_BUCKET": "reports", "STEP_OUTPUTS": str(tmp_path)}.items():
        monkeypatch.setenv(name, value)
    only_on(group[2], "DELETE FROM c.t WHERE id BETWEEN 500 AND 502")
    [output] = differences(compared)
    assert "tiphys report" in output and "500 to 502" not in output + capsys.readouterr().err
    [sealed] = tmp_path.iterdir()
    assert b"500 to 502" not in sealed.read_bytes()
    [listing] = open_files(sealed, Keyring.read(os.environ))
    assert "id from 500 to 502" in listing.read_text()


def test_rows_tables_and_definitions_are_named_without_values(group, compared, capsys):
    commit(
        group,
        "CREATE TABLE c.altered (id INT PRIMARY KEY)",
        "CREATE TABLE c.`k%s` (a VARCHAR(9), b DATE, v INT, w INT AS (v + 1), PRIMARY KEY (a, b))",
        "INSERT INTO c.`k%s` (a, b, v) VALUES ('é', '2020-01-02', NULL), ('x', '2020-01-02', 1)",
        "CREATE TABLE c.unique_only (id INT NOT NULL UNIQUE)",
    )
    only_on(group[1], "CREATE TABLE c.extra (id INT PRIMARY KEY)", "ALTER TABLE c.altered ADD x INT")
    only_on(
        group[2],
        "UPDATE c.`k%s` SET v = 0 WHERE v IS NULL",
        "DELETE FROM c.t WHERE id BETWEEN 500 AND 502",
        "UPDATE c.t SET v = 'confidential' WHERE id = 700",
        "INSERT INTO c.unique_only VALUES (1)",
    )
    altered, *others = differences(compared)
    assert altered.startswith("c.altered: the definition on demo-1 is") and "`x` int" in altered
    assert others == [
        "c.extra: the table is missing on demo-0, demo-2 (minority: demo-1)",
        "c.k%s: 1 row with different values, (a, b) = ('é', '2020-01-02') (minority: demo-2)",
        "c.t: 3 rows missing on demo-2, id from 500 to 502 (minority: demo-2)",
        "c.t: 1 row with different values, id = 700 (minority: demo-2)",
        "c.unique_only: rows differ in the table, which has 0 on demo-0, 0 on demo-1, 1 on demo-2 (minority: demo-2)",
    ]
    assert "confidential" not in capsys.readouterr().err


@pytest.mark.quick_cases("0-UPDATE c.t SET id = 0 WHERE id = 5-runbooks2")
@pytest.mark.parametrize(
    ("server", "change", "runbooks"),
    [
        (1, "UPDATE c.t SET v = 'b'", ["backup", "rebuild-member"]),
        (0, "INSERT INTO c.t VALUES (0, 'b')", ["backup", "rebuild-member"] * 2),
        (0, "UPDATE c.t SET id = 0 WHERE id = 5", ["backup"] * 3 + [""]),
    ],
)
def test_rebuild_is_advised_unless_the_majority_would_lose_rows(group, compared, kube, server, change, runbooks):
    commit(group, "CREATE TABLE c.other (id INT PRIMARY KEY)")
    only_on(group[server], change)
    with pytest.raises(FoundCritical) as raised:
        compared()
    assert [each.runbook for each in raised.value.advice] == runbooks
    compared(include="c.other")
    assert DIFFERENT_ROWS in kube.cluster("demo").annotations
    commit(group, "DROP TABLE c.t")
    compared()
    assert DIFFERENT_ROWS not in kube.cluster("demo").annotations


@pytest.mark.variation
def test_selection_and_dry_run(group, compared):
    commit(group, "CREATE TABLE c.other (id INT PRIMARY KEY)")
    only_on(group[1], "DELETE FROM c.t")
    assert compared(exclude="c.t").verdict == "equal"
    planned = compared(include="c.t", dry_run=True)
    assert "Compare 1 table on demo-0, demo-1, demo-2.\nc.t: about" in planned.plan and not planned.verdict
    real_run = take_offered()[-1]
    assert (real_run.risk, real_run.parameters["include"]) == (Risk.NONE, "c.t")
    with pytest.raises(BadParameters, match=r"c\.othre.*c\.other"):
        compared(include="c.t,c.othre")


def test_absent_member_is_not_counted_as_equal(compared, kube):
    address = kube.get("pods", "demo-2")["status"]["podIP"]
    kube.patch("pods", "demo-2", {"status": {"podIP": ""}}, subresource="status")
    try:
        with pytest.raises(FoundWarning, match="Not compared completely: demo-2") as raised:
            compared()
    finally:
        kube.patch("pods", "demo-2", {"status": {"podIP": address}}, subresource="status")
    assert raised.value.outputs.verdict == "incomplete"


@pytest.mark.variation
def test_retry_continues_after_the_last_batch(group, compared, kube, monkeypatch, capsys):
    only_on(group[1], "DELETE FROM c.t WHERE id IN (3, 800)")
    batches = iter(range(3))

    def open_or_die(*arguments):
        if next(batches, None) is None:
            raise Killed
        return views.open_views(*arguments)

    with monkeypatch.context() as patch, pytest.raises(Killed):
        patch.setattr(tables, "BATCH_SECONDS", 0)
        patch.setattr(compare, "open_views", open_or_die)
        compared()
    capsys.readouterr()
    assert [line.split("id = ")[1] for line in differences(compared)] == [
        "3 (minority: demo-1)",
        "800 (minority: demo-1)",
    ]
    logged = capsys.readouterr().err
    assert "id = 3 " not in logged and '"tables": 1, "rows": 900' in logged
    assert step.PROGRESS not in kube.cluster("demo").annotations


def sums_in_new_views(kube):
    """Open views, retrying as the step does, and return the different sums of the busy table."""

    def attempt():
        try:
            with views.open_views(read_topology(ClusterHandle(kube, "demo")).members, ROOT) as opened:
                sums = opened.each(lambda connection: query(connection, "SELECT SUM(v) FROM busy.counters")[0][0])
                return set(sums.values())
        except views.Temporary:
            return None

    return eventually(attempt)


@pytest.mark.variation
@pytest.mark.parametrize("is_exact", [True, False])
def test_views_are_equal_under_load(group, compared, kube, monkeypatch, is_exact):
    monkeypatch.setattr(views, "has_exact_log_status", lambda version: is_exact)
    with writing(group[0], 2):
        assert [len(sums_in_new_views(kube)) for _ in range(2)] == [1, 1]


@pytest.mark.variation
def test_views_are_equal_on_a_primary_without_gaps(group, compared, kube, monkeypatch):
    monkeypatch.setattr(views, "begin_at_gtids", lambda *_, **__: None)
    begin = views.Reader.begin
    requests = "SELECT 1 FROM information_schema.processlist WHERE state = 'Waiting for global read lock'"

    def begin_only_in_a_pause(reader, held=None):
        has_gap = reader.member.role == "SECONDARY" or query(reader.connection, requests)
        return begin(reader, held) if has_gap else None

    monkeypatch.setattr(views.Reader, "begin", begin_only_in_a_pause)
    with closing(group[0].connect()) as connection:
        create_counters(connection)
    with saturated(group[0]):
        assert len(sums_in_new_views(kube)) == 1


def test_view_is_rejected_while_transactions_of_two_sources_commit(group, kube, monkeypatch):
    monkeypatch.setattr(views, "has_exact_log_status", lambda version: False)
    with ExitStack() as stack:
        own, *owners = (stack.enter_context(closing(group[0].connect())) for _ in range(3))
        for owner, letter in zip(owners, "ab", strict=True):
            query(owner, f"SET gtid_next = '{UUID(letter * 32)}:5'")
        assert views.Reader(read_topology(ClusterHandle(kube, "demo")).primary, own, 0).begin() is None


def test_view_of_a_later_set_is_rejected(group, compared, kube, monkeypatch):
    begin, overtaken = views._begin_on_primary, []

    def begin_and_overtake(*arguments):
        gtids = begin(*arguments)
        if not overtaken:
            overtaken.append(gtids)
            commit(group, "DELETE FROM c.t WHERE id = 1")
        return gtids

    monkeypatch.setattr(views, "_begin_on_primary", begin_and_overtake)
    with views.open_views(read_topology(ClusterHandle(kube, "demo")).members, ROOT) as opened:
        counts = opened.each(lambda connection: query(connection, "SELECT COUNT(*) FROM c.t")[0][0])
    assert set(counts.values()) == {899}


@contextmanager
def holding_next(group, kube):
    """Hold the applier of demo-1 before the group's next transaction."""
    earlier = executed(group[0])
    commit(group, "DELETE FROM c.t WHERE id = 1")
    with applier_hold(read_topology(ClusterHandle(kube, "demo")).members[1], ROOT) as hold:
        hold.stop_before(next_gtid(earlier, executed(group[0])))
        yield hold


def test_abandoned_hold_ends_and_skips_no_transaction(group, compared, kube):
    with holding_next(group, kube) as hold:
        run(group[0], "DELETE FROM c.t WHERE id = 2")
        eventually(lambda: hold.gtid in executed(group[2]))
        assert hold.gtid not in executed(group[1])
        eventually(lambda: hold.gtid in executed(group[1]))
    assert run(group[1], "SELECT MIN(id) FROM c.t") == [(3,)]


def make_primary(server):
    run(server, "SELECT group_replication_set_as_primary(@@server_uuid)")


@pytest.mark.soak
def test_held_member_can_become_the_primary(group, compared, kube):
    try:
        with holding_next(group, kube):
            make_primary(group[1])
            run(group[1], "DELETE FROM c.t WHERE id = 2")
        with writing(group[1]):
            assert compared().verdict == "equal"
    finally:
        make_primary(group[0])
    assert run(group[0], "SELECT MIN(id) FROM c.t") == [(3,)]


@pytest.mark.soak
def test_switchover_during_a_comparison(group, compared, capsys):
    try:
        with ThreadPoolExecutor() as pool:
            result = pool.submit(compared, rate_limit=0.002)
            eventually(lambda: "read-views-opened" in capsys.readouterr().err)
            make_primary(group[1])
            assert result.result().verdict == "equal"
    finally:
        make_primary(group[0])
    assert "a switchover must not wait" in capsys.readouterr().err


@pytest.mark.soak
def test_ddl_causes_no_difference(group, compared, capsys):
    stopped = threading.Event()

    def change():
        while not stopped.is_set():
            for statement in (
                "ALTER TABLE c.t ADD x INT DEFAULT 7",
                "CREATE TABLE c.u (id INT PRIMARY KEY, v TEXT)",
                "INSERT INTO c.u SELECT id, 'b' FROM c.t",
                "RENAME TABLE c.t TO c.old, c.u TO c.t",
                "DROP TABLE c.old",
            ):
                run(group[0], statement)

    with writing(group[0], 1), ThreadPoolExecutor() as pool:
        changer = pool.submit(change)
        try:
            assert {compared(rate_limit=0.02).verdict for _ in range(5)} == {"equal"}
        finally:
            stopped.set()
        changer.result()
    assert capsys.readouterr().err.count("read-views-opened") > 5


@pytest.mark.soak
@pytest.mark.timeout(900)
def test_no_difference_in_50_runs_under_load(group, compared, monkeypatch):
    # Report every difference at once, so that the second look cannot hide unequal views.
    monkeypatch.setattr(tables.Batch, "_require_confirmation", lambda batch: None)
    with writing(group[0], 3):
        assert [compared().verdict for _ in range(50)] == ["equal"] * 50


@pytest.mark.soak
def test_member_that_stays_behind_is_left_out(group, compared, monkeypatch):
    monkeypatch.setattr(compare, "LAG_SECONDS", 2)
    with closing(group[2].connect()) as blocker:
        query(blocker, "LOCK TABLES c.t READ")
        run(group[0], "DELETE FROM c.t WHERE id = 1")
        with pytest.raises(FoundWarning, match=r"demo-2 \(after 2 s it still lacks"):
            compared()
