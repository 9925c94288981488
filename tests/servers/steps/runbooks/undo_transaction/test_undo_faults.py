"""Tests of undo-transaction with concurrent clients, a killed step and a failover."""

import json
import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import mysql.connector
import pytest

from steps.clients.mysql.connection import query, session
from steps.clients.mysql.gtid import GtidSet
from steps.cluster.locks import cluster_lock
from steps.cluster.model.labels import ENVIRONMENT_LABEL
from steps.cluster.model.policy import approved_plan
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster
from steps.core.errors import Incomplete, Refused, Temporary
from steps.core.outputs import UNCHANGED
from steps.runbooks.undo_transaction import step
from steps.undo.run import undo
from steps.undo.server import Server
from tests.help.backups.binlogs import Archived, purge, sql
from tests.help.backups.recovery import recover_into
from tests.help.mysql.group import ROOT, THREE, mysql_group
from tests.help.runbooks.reap import kube as kube  # Imported as a pytest fixture.
from tests.help.runbooks.undo import live_cluster, run_undo, start_undo, work_tables
from tests.help.waiting import eventually

pytestmark = pytest.mark.soak
PARENTS = 600
CHECKSUM = "CHECKSUM TABLE app.p, app.c"
ORPHANS = "SELECT COUNT(*) FROM app.c LEFT JOIN app.p ON p.id = c.p WHERE p.id IS NULL"
COUNT = "SELECT (SELECT COUNT(*) FROM app.p) + (SELECT COUNT(*) FROM app.c)"


def delete_families(source):
    """Fill a parent and a child table, then delete all rows.

    Return the checksums from before the deletion, and the GTIDs of the deletion.
    """
    source.commit(
        "USE app",
        "CREATE TABLE p (id INT PRIMARY KEY, v INT)",
        "CREATE TABLE c (id INT PRIMARY KEY, p INT, FOREIGN KEY (p) REFERENCES p (id))",
        f"INSERT INTO p VALUES {', '.join(f'({number}, 0)' for number in range(PARENTS))}",
        "INSERT INTO c SELECT id, id FROM p",
    )
    return sql(source.primary, CHECKSUM), source.commit("DELETE FROM app.c", "DELETE FROM app.p")


def restored(server):
    return sql(server, COUNT)[0][0]


def test_undo_that_is_killed_ten_times_applies_each_row_once_and_outputs_all_its_gtids(source):
    checksums, gtids = delete_families(source)
    rng = random.Random(1)
    for _ in range(10):
        done, executed = restored(source.primary), source.executed()
        with start_undo(source, gtids, "killed", batch_rows=5, rows_per_second=200) as process:
            if rng.random() < 0.3:  # Sometimes kill the step while it is still planning.
                eventually(lambda executed=executed: source.executed() != executed)
            else:
                eventually(lambda done=done: restored(source.primary) > done)
            time.sleep(rng.uniform(0, 0.2))
            process.kill()
        assert sql(source.primary, ORPHANS) == [(0,)]
    assert 0 < restored(source.primary) < 2 * PARENTS
    result = run_undo(source, gtids, workflow="killed")
    assert (result.verdict, result.rows, sql(source.primary, CHECKSUM)) == ("undone", 2 * PARENTS, checksums)
    assert run_undo(source, result.undo_gtids).rows == 2 * PARENTS
    assert restored(source.primary) == 0 and not work_tables(source.primary)


@pytest.mark.parametrize("arrives", [True, False])
def test_commit_in_doubt_is_resolved_from_the_log(source, monkeypatch, arrives):
    checksums, gtids = delete_families(source)
    run, lost = Server.run, []

    def lose_first_commit(server, statement, parameters=()):
        if statement == "COMMIT" and not lost:
            lost.append(run(server, "COMMIT" if arrives else "ROLLBACK"))
            raise mysql.connector.OperationalError(errno=2013)
        return run(server, statement, parameters)

    monkeypatch.setattr(Server, "run", lose_first_commit)
    result = run_undo(source, gtids)
    assert lost and (result.verdict, result.rows, sql(source.primary, CHECKSUM)) == ("undone", 2 * PARENTS, checksums)


def test_refusal_after_a_commit_in_doubt_ends_as_incomplete(source, monkeypatch):
    _, gtids = delete_families(source)
    run = Server.run

    def lose_commit(server, statement, parameters=()):
        rows = run(server, statement, parameters)
        if statement == "COMMIT":
            purge(source.primary)
            raise mysql.connector.OperationalError(errno=2013)
        return rows

    monkeypatch.setattr(Server, "run", lose_commit)
    result = run_undo(source, gtids)
    assert restored(source.primary) and result.verdict == "incomplete"
    assert "may have changed rows" in result.sentence and "has purged" in result.sentence


@pytest.fixture
def run_pod(source, kube, monkeypatch, tmp_path):
    """A function that runs the step against `source`, as one pod of the workflow `run-1` does."""
    kube.create("innodbclusters", new_cluster("demo", ClusterRequest(1, 1)))
    cluster = live_cluster(
        source.name, source.resource["metadata"]["creationTimestamp"], source.addresses, source.bucket
    )
    monkeypatch.setenv("STEP_OUTPUTS", str(tmp_path))
    monkeypatch.setenv("TIPHYS_WORKFLOW", "run-1")
    monkeypatch.setattr(step, "_undo", lambda _kube, _resource, request: undo(cluster, request, tmp_path))

    def run(gtids, should_stop=str, on_conflict="refuse"):
        monkeypatch.setattr(step, "stop_on_sigterm", lambda: should_stop)
        return step.undo_transaction.call(
            namespace="tiphys",
            cluster="demo",
            workflow="run-1",
            gtid=str(gtids),
            on_conflict=on_conflict,
            rows_per_second=0,
            batch_rows=100,
            history=None,
        )

    return run


@pytest.mark.parametrize(
    "dry_run, environment, rows", [(True, "test", 2 * PARENTS), (False, "production", 2 * PARENTS), (False, "test", 0)]
)
@pytest.mark.usefixtures("run_pod")
def test_preflight_plans_only_for_a_dry_run_or_an_approval(source, kube, dry_run, environment, rows):
    _, gtids = delete_families(source)
    kube.patch("innodbclusters", "demo", {"metadata": {"labels": {ENVIRONMENT_LABEL: environment}}})
    outputs = step.undo_preflight.call(
        namespace="tiphys",
        cluster="demo",
        workflow="run-1",
        gtid=str(gtids),
        on_conflict="refuse",
        rows_per_second=0,
        batch_rows=100,
        history=None,
        dry_run=dry_run,
    )
    assert (outputs.rows, outputs.go, outputs.needs_approval) == (rows, not dry_run, environment == "production")
    assert ("have not been checked yet" in outputs.summary) == (not rows)


def test_retried_pod_that_cannot_read_its_progress_ends_as_incomplete(source, run_pod):
    _, gtids = delete_families(source)
    with pytest.raises(Temporary):
        run_pod(gtids, lambda: "the pod is being deleted" if restored(source.primary) else "")
    purge(source.primary)
    with pytest.raises(Incomplete, match=r"may have changed rows.*has purged") as stopped:
        run_pod(gtids)
    outputs = stopped.value.outputs
    assert restored(source.primary) and outputs.verdict == "incomplete"
    assert "nothing was changed" not in outputs.summary and ">unknown<" in outputs.html.read_text()
    # The next pod cannot detect that it is a retry, because the previous attempt released the cluster lock.
    with pytest.raises(Refused, match="this attempt changed nothing"):
        run_pod(gtids)


def test_retried_pod_is_refused_if_the_log_shows_no_progress(source, run_pod, tmp_path):
    _, gtids = delete_families(source)
    with pytest.raises(Temporary):
        run_pod(gtids, lambda: "the pod is being deleted")
    source.commit("INSERT INTO app.p VALUES (1, 5)")
    with pytest.raises(Refused, match="nothing was changed"):
        run_pod(gtids)
    assert not (tmp_path / UNCHANGED).exists()


@pytest.fixture
def approved(source, kube, run_pod, monkeypatch, tmp_path):
    """The GTIDs of an approved undo, in which newer rows block one row of `a` and the only row of `b`."""
    source.commit("USE app", "CREATE TABLE a (id INT PRIMARY KEY, v INT UNIQUE)", "CREATE TABLE b LIKE a")
    source.commit("INSERT INTO app.a VALUES (1, 1), (2, 2)", "INSERT INTO app.b VALUES (1, 1)")
    gtids = source.commit("DELETE FROM app.a", "DELETE FROM app.b")
    source.commit("INSERT INTO app.a VALUES (9, 1)", "INSERT INTO app.b VALUES (9, 1)")
    kube.patch("innodbclusters", "demo", {"metadata": {"labels": {ENVIRONMENT_LABEL: "production"}}})
    outputs = step.undo_preflight.call(
        namespace="tiphys", cluster="demo", workflow="run-1", gtid=str(gtids), on_conflict="skip", dry_run=False
    )
    assert outputs.needs_approval and outputs.rows == 1 and "the number of rows may grow" in outputs.summary
    monkeypatch.setenv(approved_plan.VARIABLE, (tmp_path / approved_plan.REQUESTED).read_text())
    return gtids


def test_approval_does_not_cover_another_table(source, kube, run_pod, approved, tmp_path):
    source.commit("DELETE FROM app.b")
    with pytest.raises(Refused, match=r"does not cover this: insert rows in app\.b\."):
        run_pod(approved, on_conflict="skip")
    assert sql(source.primary, "SELECT id FROM app.a UNION ALL SELECT id FROM app.b") == [(9,)]
    assert (tmp_path / UNCHANGED).read_text() == "true"
    assert not cluster_lock.read(kube.cluster("demo")) and not work_tables(source.primary)


def test_approval_covers_more_rows(source, run_pod, approved, tmp_path):
    source.commit("DELETE FROM app.a")
    with pytest.raises(Incomplete, match="changed 2 rows and skipped 1 row"):
        run_pod(approved, on_conflict="skip")
    assert not (tmp_path / UNCHANGED).exists()


def test_undo_can_be_reversed_in_parts_starting_with_the_newest(source):
    _, gtids = delete_families(source)
    batches = list(run_undo(source, gtids, batch_rows=250).undo_gtids)
    for part in (batches[2:], batches[:2]):
        assert run_undo(source, GtidSet.of(part)).verdict == "undone"
    assert restored(source.primary) == 0


def test_undo_continues_on_the_new_primary_without_errant_gtids(archive_bucket, tmp_path):
    addresses = [f"{address}0" for address in THREE]
    with mysql_group(tmp_path, addresses) as servers:
        source = Archived(servers, archive_bucket)
        source.commit("CREATE SCHEMA app")
        checksums, gtids = delete_families(source)
        with start_undo(source, gtids, "failover", batch_rows=20, rows_per_second=200) as process:
            eventually(lambda: restored(servers[0]) > 100)
            servers[0].kill()
            output, errors = process.communicate(timeout=240)
        assert "undo-interrupted" in errors and output, errors
        result = json.loads(output)
        assert (result["verdict"], result["rows"]) == ("undone", 2 * PARENTS)
        for server in servers[1:]:
            eventually(lambda server=server: sql(server, CHECKSUM) == checksums and not work_tables(server))
            assert len(GtidSet.parse(sql(server, "SELECT @@gtid_executed")[0][0]).parts) == 1


@contextmanager
def holding(source, statement):
    with session(source.primary.address, 3306, ROOT) as client:
        query(client, "BEGIN")
        query(client, statement)
        yield client
        query(client, "COMMIT")


@pytest.mark.parametrize("lock", ["id = 2", "id = 3"], ids=["row-lock", "gap-lock"])
def test_undo_gives_way_to_a_client_that_holds_a_lock(source, lock):
    source.commit("CREATE TABLE app.t (id INT PRIMARY KEY, v INT)", "INSERT INTO app.t VALUES (1, 0), (2, 0), (3, 0)")
    gtids = source.commit("UPDATE app.t SET v = 1 WHERE id < 3", "DELETE FROM app.t WHERE id = 3")
    with ThreadPoolExecutor(1) as pool:
        with holding(source, f"SELECT * FROM app.t WHERE {lock} FOR UPDATE") as client:
            running = pool.submit(run_undo, source, gtids)
            eventually(lambda: running.done() or sql(source.primary, "SELECT v FROM app.t WHERE id = 1") == [(0,)])
            query(client, "SELECT * FROM app.t WHERE id = 1 FOR UPDATE")
            assert not running.done()
        assert running.result().verdict == "undone"
    assert sql(source.primary, "SELECT * FROM app.t") == [(1, 0), (2, 0), (3, 0)]


def test_clients_that_write_to_restored_parents_see_no_error_and_lose_nothing(source):
    _, gtids = delete_families(source)
    ended = threading.Event()

    def write(number):
        rng, writes = random.Random(number), 0
        with session(source.primary.address, 3306, ROOT) as client:
            while not ended.wait(0.005):
                update = f"UPDATE app.p SET v = v + 1 WHERE id = {rng.randrange(PARENTS)}"
                writes += client.cmd_query(update)["affected_rows"]
        return writes

    with ThreadPoolExecutor(4) as pool:
        clients = [pool.submit(write, number) for number in range(4)]
        try:
            result = run_undo(source, gtids, rows_per_second=400)
        finally:
            ended.set()
        writes = sum(client.result() for client in clients)
    assert (result.verdict, restored(source.primary)) == ("undone", 2 * PARENTS)
    assert writes and sql(source.primary, "SELECT SUM(v) FROM app.p") == [(writes,)]


def test_backup_taken_during_an_undo_can_be_recovered_to_the_present(source, copy):
    checksums, gtids = delete_families(source)
    backups = []

    def back_up_once():
        if not backups and restored(source.primary):
            backups.append(source.back_up())
        return ""

    assert run_undo(source, gtids, should_stop=back_up_once).verdict == "undone"
    recover_into(copy, source)
    assert backups and sql(copy, CHECKSUM) == checksums and not work_tables(copy)
