"""Tests of cut-over with a real source and a group of one."""

import re
from contextlib import ExitStack

import pytest

from steps.clients.mysql.connection import query, session
from steps.cluster.locks import cluster_lock
from steps.cluster.model.handle import ClusterHandle
from steps.core import advice
from steps.core.errors import Refused, StepError, Temporary
from steps.migration import table_locks
from steps.migration.ending import maintain, settle
from steps.orchestration.rollback.step import roll_back_run
from steps.runbooks.cut_over import comparison, step
from steps.runbooks.reap.step import reap
from tests.help import PROJECT
from tests.help.mysql.group import ROOT
from tests.help.mysql.login import login_as
from tests.help.mysql.moving_shop import MOVER, imitate_rds, restart, sql
from tests.help.runbooks.moves import can_write, compare, follow, interrupted, kill_after, migrate, switch
from tests.help.suite.selection import soak_but
from tests.help.waiting import eventually

STEP, ENDING = "steps.runbooks.cut_over.step", "steps.migration.ending"
BEFORE = [f"{STEP}.copy_accounts", f"{ENDING}.update", f"{STEP}.freeze", f"{STEP}._raise_counters"]
AFTER = [f"{STEP}.CutOver._close_source", *(f"{ENDING}.{name}" for name in ("alter_event", "set_locked"))]
AFTER += [f"{STEP}.open_cluster"]
KILLS = [f"{where} {then}" for where in BEFORE + AFTER for then in ("retry", "handler", "reap")]


@pytest.fixture(autouse=True)
def following(sides):
    migrate()


def after_first_call(monkeypatch, module, name, action):
    function = getattr(module, name)

    def wrapper(*arguments):
        monkeypatch.setattr(module, name, function)
        result = function(*arguments)
        action()
        return result

    monkeypatch.setattr(module, name, wrapper)


def assert_follows(sides):
    assert can_write(sides.source) and not can_write(sides.target) and sides.finding().severity == "ok"
    assert not sql(
        sides.source, "SELECT 1 FROM performance_schema.persisted_variables WHERE variable_name LIKE '%only'"
    )


@pytest.mark.variation
@pytest.mark.parametrize("kill", soak_but([f"{BEFORE[2]} reap", f"{AFTER[0]} retry"], KILLS))
def test_killed_step_goes_back_before_the_point_of_no_return_and_forward_after_it(sides, kill, monkeypatch):
    where, then = kill.split()
    monkeypatch.setenv("TIPHYS_WORKFLOW", "killed")
    with sides.ledger() as ledger:
        ledger.wait()
        kill_after(where, switch)
        if then == "handler":
            roll_back_run.function("tiphys", "demo", "killed", True)
        elif then == "reap":
            reap.function("tiphys")
        if then != "retry" and where in BEFORE:
            assert_follows(sides)
        if then == "retry" or where in BEFORE:
            assert switch(workflow="killed").write_downtime_seconds > 0
        ledger.wait(on_cluster=True)
    ledger.check(sides.members)
    assert not can_write(sides.source) and not cluster_lock.read(sides.kube.cluster("demo"))
    assert sql(sides.target, "SELECT event_name FROM information_schema.events WHERE status = 'ENABLED'") == [
        ("daily",)
    ]
    sides.assert_clean()


@pytest.mark.variation
def test_failures_make_the_source_writable_again(sides, monkeypatch):
    for error in (Temporary, SystemExit, StepError):
        with interrupted(BEFORE[3], error):
            switch(workflow="failing")
        assert_follows(sides)
    approved = compare(dry_run=False)
    monkeypatch.setattr(table_locks, "WAIT_SECONDS", 0)
    blocked = r"table lock .* Wait for session \d+ of root to finish"
    with session(sides.source.address, 3306, ROOT) as client, pytest.raises(StepError, match=blocked):
        query(client, "LOCK TABLES shop.fixed WRITE")
        switch(compared=approved.compared)
    assert_follows(sides)
    for action, message in [
        (lambda: sql(sides.source, "SET GLOBAL read_only = 0"), "writable again. If it has an operator"),
        (lambda: (settle(sides.kube, "demo"), sql(sides.source, "SET GLOBAL super_read_only = 1")), "Another run"),
    ]:
        after_first_call(monkeypatch, step, "_raise_counters", action)
        with pytest.raises(StepError, match=message) as failed:
            switch()
        assert not can_write(sides.target)
        assert failed.value.outputs.write_downtime_seconds is None


@pytest.mark.variation
def test_other_clients_can_write_while_a_table_lock_is_awaited(sides, monkeypatch):
    def write_and_unlock():
        assert can_write(sides.source)
        query(client, "UNLOCK TABLES")

    approved = compare(dry_run=False)
    after_first_call(monkeypatch, table_locks, "locking_sessions", write_and_unlock)
    with session(sides.source.address, 3306, ROOT) as client:
        query(client, "LOCK TABLES shop.items WRITE")
        switch(compared=approved.compared)
    assert can_write(sides.target)


@pytest.mark.variation
def test_source_that_restarts_stays_read_only_until_the_advice_reverts_the_cut_over(sides):
    kill_after(BEFORE[2], switch)
    cluster_lock.release(ClusterHandle(sides.kube, "demo"), "killed")
    restart(sides.source)
    assert not can_write(sides.source) and (finding := sides.finding()).severity == "critical"
    with pytest.raises(Refused, match="cut-over is unfinished"):
        migrate()
    assert follow(*finding.advice).needs_approval
    assert_follows(sides)


@pytest.mark.quick_cases("DROP VIEW shop.total")
@pytest.mark.parametrize(
    "change", ["UPDATE shop.fixed SET value = 0 WHERE id = 1", "TRUNCATE shop.fixed", "DROP VIEW shop.total"]
)
@pytest.mark.slow
def test_change_of_the_copy_is_refused_even_after_the_approval(sides, change):
    approved = compare(dry_run=False)
    sql(sides.target, change)
    with pytest.raises(StepError, match=r"`fixed` on demo-0|`total` is missing"):
        switch(compared=approved.compared)
    assert_follows(sides)
    with pytest.raises(Refused, match=r"`fixed` on demo-0|`total` is missing") as refused:
        compare()
    assert follow(*refused.value.advice) and compare()


def test_last_changes_arrive_without_a_second_comparison(sides, monkeypatch):
    sql(sides.source, "CREATE USER maker", "GRANT LOCK TABLES, CREATE TEMPORARY TABLES ON shop.* TO maker")
    approved = compare(dry_run=False)
    monkeypatch.delattr(comparison.Comparison, "run")
    sql(sides.target, "UPDATE tiphys.restores SET failure = 'unrelated'")
    last = [
        "CREATE USER last IDENTIFIED BY 'x' DEFAULT ROLE writer",
        "BEGIN",
        "INSERT shop.fixed SET id = 90",
        "ROLLBACK",
    ]
    after_first_call(monkeypatch, step, "copy_accounts", lambda: sql(sides.source, *last))
    done = switch(compared=approved.compared)
    assert "2 rows in 4 tables equal the source" in done.summary
    assert all(text in done.html.read_text() for text in ("2 rows in 4 tables", done.address, "DROP USER"))
    assert sql(
        sides.target, "INSERT shop.fixed () VALUES ()", "SELECT LAST_INSERT_ID()", login=login_as("last", "x")
    ) == [(91,)]
    again = compare(dry_run=False)
    assert not again.needs_approval and switch().write_downtime_seconds == done.write_downtime_seconds
    sql(sides.source, *advice.take_offered()[2].manual.splitlines()[1:])
    assert not sql(sides.source, "SELECT 1 FROM mysql.user WHERE user = 'mover'") and not can_write(sides.source, ROOT)
    way_back = (PROJECT / "docs/migrate-in.md").read_text().partition("## The way back")[2]
    sql(sides.source, *re.findall(r"^    (.*);$", way_back, re.MULTILINE))
    restart(sides.source)
    assert can_write(sides.source)


@pytest.mark.variation
def test_table_that_ddl_changes_during_the_comparison_is_compared_again(sides, monkeypatch, capfd):
    swap = ["CREATE TABLE shop.new LIKE shop.fixed", "RENAME TABLE shop.fixed TO shop.old, shop.new TO shop.fixed"]
    after_first_call(monkeypatch, comparison, "compare_definitions", lambda: sql(sides.source, *swap))
    assert "2 rows in 5 tables" in compare().summary and "Reading the source again" in capfd.readouterr().err


@pytest.mark.variation
def test_replica_and_new_table_without_a_key_are_refused(sides):
    sql(sides.source, "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1'", "START REPLICA SQL_THREAD")
    with pytest.raises(Refused, match="the source is a replica"):
        compare()
    sql(sides.source, "STOP REPLICA")
    assert "cut-over will refuse while the source is a replica with" in " ".join(migrate(dry_run=True).summary.split())
    with pytest.raises(Refused, match="stopped channel ''") as refused:
        compare()
    cure = re.search(r"on the source: ([^.]*)", str(refused.value))[1]
    sql(sides.source, cure, "CREATE TABLE shop.keyless (n INT)")
    with pytest.raises(Refused, match="`keyless` needs InnoDB and a primary key"):
        compare()


@pytest.mark.variation
def test_applier_is_not_started_on_a_server_that_has_stopped_being_the_primary(sides, monkeypatch):
    after_first_call(
        monkeypatch, comparison, "read_versions", lambda: sql(sides.target, "SET GLOBAL super_read_only = 1")
    )
    with pytest.raises(Temporary, match="no longer the writable primary"):
        compare()
    assert "has stopped" in sides.finding().seen
    sql(sides.target, "SET GLOBAL read_only = 0")


@pytest.mark.variation
def test_lag_is_refused_and_a_stopped_applier_is_started(sides):
    with session(sides.target.address, 3306, ROOT) as client, pytest.raises(Refused, match="lag is too") as refused:
        query(client, "LOCK TABLES shop.fixed READ")
        sql(sides.source, "DELETE FROM shop.fixed")
        compare(max_lag_seconds=1)
    assert follow(*refused.value.advice).verdict == "following"
    for where in ("read_versions", "wait_until_applied"):
        kill_after(f"{comparison.__name__}.{where}", compare)
        sql(sides.source, "INSERT shop.fixed () VALUES ()")
        eventually(lambda: "has stopped" in sides.finding().seen, "the applier to stop")
        maintain(ClusterHandle(sides.kube, "demo"))
        assert_follows(sides)


@pytest.mark.variation
def test_lag_that_remains_after_the_comparison_is_refused(sides, monkeypatch):
    def block_applier():
        query(client, "LOCK TABLES shop.fixed READ")
        sql(sides.source, "DELETE FROM shop.fixed")

    after_first_call(monkeypatch, comparison.Comparison, "run", block_applier)
    with session(sides.target.address, 3306, ROOT) as client, pytest.raises(Refused, match="lag is too"):
        compare(max_lag_seconds=2)
    assert_follows(sides)


@pytest.mark.variation
def test_source_that_a_person_makes_read_only_must_really_have_stopped(sides, monkeypatch):
    imitate_rds(sides.source)
    with pytest.raises(StepError, match="not made read-only within wait-seconds") as failed:
        switch(wait_seconds=0)
    sql(sides.source, "GRANT CONNECTION_ADMIN ON *.* TO writer", "SET GLOBAL read_only = 1")
    with pytest.raises(Refused, match="read_only does not stop app@%"):
        switch(wait_seconds=0)
    sql(sides.source, "REVOKE CONNECTION_ADMIN ON *.* FROM writer")
    after_first_call(monkeypatch, step, "_raise_counters", lambda: sql(sides.source, "DELETE FROM shop.fixed"))
    with pytest.raises(StepError, match="has logged a write"):
        switch()
    assert not can_write(sides.target)
    sql(sides.source, re.search(r"administrator: ([^.]*)", str(failed.value))[1])
    assert switch().address and can_write(sides.target)


@pytest.mark.slow
def test_xa_transaction_stops_the_cut_over_until_it_has_ended(sides, monkeypatch):
    begin = ("XA START 'x'", "INSERT INTO shop.fixed VALUES (7, 7)", "XA END 'x'")
    with session(sides.source.address, 3306, ROOT) as client:
        after_first_call(monkeypatch, step, "copy_accounts", lambda: [query(client, each) for each in begin])
        with pytest.raises(StepError, match="has not stopped: the source has 1 open XA transaction"):
            switch()
        query(client, "XA PREPARE 'x'")
    assert_follows(sides)
    with pytest.raises(Refused, match="1 prepared XA transaction"):
        compare()
    sql(sides.source, "XA COMMIT 'x'", "REVOKE XA_RECOVER_ADMIN ON *.* FROM mover")
    assert "XA transactions were not checked" in " ".join(compare().summary.split())
    assert "PASS" in switch().html.read_text() and sql(sides.target, "SELECT value FROM shop.fixed WHERE id = 7")


@pytest.mark.variation
def test_sessions_that_read_only_does_not_bind_are_refused_unless_accepted(sides):
    imitate_rds(sides.source)
    provider = login_as("azure_superuser", "secret")
    sql(sides.source, "CREATE USER azure_superuser IDENTIFIED BY 'secret'", "GRANT SUPER ON *.* TO azure_superuser")
    sql(sides.source, "GRANT CONNECTION_ADMIN ON *.* TO rds_superuser_role", "SET GLOBAL read_only = 1")
    with ExitStack() as stack:
        stack.enter_context(session(sides.source.address, 3306, provider))
        assert compare().summary
        for login in (ROOT, MOVER):
            stack.enter_context(session(sides.source.address, 3306, login))
        with pytest.raises(Refused, match="set accept-users=mover,root for"):
            compare()
        assert switch(accept_users="mover, root").address


@pytest.mark.variation
def test_missing_member_needs_an_acceptance_and_a_failed_verification_is_reported(sides, monkeypatch, request):
    sides.kube.patch_cluster("demo", {"spec": {"instances": 2}})
    request.addfinalizer(lambda: sides.kube.patch_cluster("demo", {"spec": {"instances": 1}}))
    with pytest.raises(Refused, match="not all members are ONLINE .* accept=missing-members"):
        compare()
    after_first_call(monkeypatch, step, "open_cluster", lambda: sql(sides.target, "ALTER USER app ACCOUNT LOCK"))
    with pytest.raises(StepError, match="still has a locked account") as failed:
        switch(accept="missing-members")
    page = failed.value.outputs.html.read_text()
    assert "FAIL" in page and ">PASS" not in page and "still has a locked account" in page
    assert "the cut-over failed" in " ".join(failed.value.outputs.summary.split())
