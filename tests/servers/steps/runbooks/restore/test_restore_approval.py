"""Tests of a restore on a protected cluster: the plan before the approval, and its comparison afterwards."""

from datetime import UTC, datetime

import pytest

from steps.backups.catalog.leases import active_leases
from steps.cluster.model.policy import approved_plan, protection
from steps.cluster.model.policy.declaration import PROTECTED
from steps.core.errors import Refused
from steps.runbooks.restore.find_backup import find_backup
from steps.runbooks.restore.step import restore
from tests.help.backups.binlogs import sql
from tests.help.backups.recovery import archive_inserts, count_downloads
from tests.help.backups.server import wait_for_a_free_name
from tests.help.runbooks.replace import Killed, at, die
from tests.help.runbooks.restore_shop import AFTER_SWAP, LOAD, SWAP, rows, shop, step, stop

__all__ = ["shop"]
REPLACE = ("backup=latest", "replace=true", "parallel=1")


@pytest.fixture
def approve(shop, kube, monkeypatch, tmp_path):
    """A function that runs a step until it asks, checks that it changed nothing, and approves. It returns the plan."""

    def ask(command, *options):
        kube.patch_cluster(shop.name, {"metadata": {"labels": {PROTECTED: "on"}}})
        monkeypatch.setenv("STEP_OUTPUTS", str(tmp_path))
        monkeypatch.setenv("TIPHYS_WORKFLOW", "restore-2")
        monkeypatch.setenv(protection.CAN_ASK, "true")
        before = shop.executed(), shop.bucket.keys("")
        outputs = step(command, shop, *options)
        assert (shop.executed(), shop.bucket.keys("")) == before
        assert (tmp_path / protection.ASKS).read_text() == "true" and not getattr(outputs, "goes_on", False)
        monkeypatch.setenv(approved_plan.VARIABLE, (tmp_path / approved_plan.REQUESTED).read_text())
        monkeypatch.setenv(protection.APPROVED_AT, datetime.now(UTC).isoformat())
        return outputs.plan

    return ask


def refused(command, shop, *options):
    before = shop.executed(), shop.bucket.keys("")
    with pytest.raises(Refused, match="changed since the approval") as refusal:
        step(command, shop, *options)
    assert (shop.executed(), shop.bucket.keys("")) == before
    return str(refusal.value)


def newer_backup(shop):
    wait_for_a_free_name()
    return shop.back_up()


@pytest.mark.variation
def test_approved_plan_runs_although_rows_were_added_and_an_object_was_dropped(shop, approve):
    plan = approve(restore, *REPLACE)
    assert f"Restore {shop.first} into {shop.name}.\nReplace: event `app`.`e`, table `app`.`t`" in plan
    assert "the number of rows in the tables that are moved aside may grow" in plan
    shop.commit("INSERT INTO app.t VALUES (3)", "DROP EVENT app.e")
    assert step(restore, shop, *REPLACE).backup == shop.first
    assert rows(shop) == [(1,), (2,)]


@pytest.mark.variation
def test_newer_backup_is_refused(shop, approve):
    approve(restore, *REPLACE)
    newer = newer_backup(shop)
    assert newer in refused(restore, shop, *REPLACE)


@pytest.mark.quick_cases("CREATE TABLE app.t (id INT PRIMARY KEY)-replace table `app`.`t`")
@pytest.mark.parametrize(
    ("change", "phrase"),
    [
        ("CREATE TABLE app.newer (id INT PRIMARY KEY)", "remove table `app`.`newer`"),
        ("CREATE TABLE app.t (id INT PRIMARY KEY)", "replace table `app`.`t`"),
        ("CREATE PROCEDURE app.p() DO 1", "remove procedure `app`.`p`"),
    ],
)
def test_other_objects_are_refused(shop, approve, change, phrase):
    shop.commit("DROP TABLE app.t")
    approve(restore, *REPLACE)
    shop.commit(change)
    assert phrase in refused(restore, shop, *REPLACE)


@pytest.mark.variation
def test_approval_to_finish_a_restore_does_not_cover_a_new_one(shop, approve):
    stop(shop, AFTER_SWAP, "replace=true")
    assert "Resume the unfinished restore" in approve(restore, *REPLACE)
    shop.commit("UPDATE tiphys.restores SET phase = 'done'")
    assert "replace table `app`.`t`" in refused(restore, shop, *REPLACE)


@pytest.mark.variation
@pytest.mark.parametrize("statement", [LOAD, SWAP, AFTER_SWAP])
@pytest.mark.parametrize("begun_earlier", [False, True])
def test_retry_of_an_approved_run_finishes(shop, approve, statement, begun_earlier):
    shop.commit("DELETE FROM app.t", "DROP EVENT app.e")
    if begun_earlier:
        stop(shop, LOAD, "replace=true")
    approve(restore, *REPLACE)
    with pytest.raises(Killed), at(statement, die):
        step(restore, shop, *REPLACE)
    assert step(restore, shop, *REPLACE).verdict == "complete"
    assert rows(shop) == [(1,), (2,)]


@pytest.mark.variation
def test_retry_after_the_end_does_not_restore_again(shop, approve):
    shop.commit("DROP SCHEMA app")
    approve(restore, "backup=latest")
    step(restore, shop, "backup=latest")
    shop.commit("INSERT INTO app.t VALUES (3)")
    step(restore, shop, "backup=latest")
    assert rows(shop) == [(1,), (2,), (3,)]


@pytest.mark.variation
def test_abandon_covers_only_the_restore_that_was_shown(shop, approve):
    abandon = ("backup=latest", "abandon=true")
    stop(shop, LOAD, "replace=true")
    assert f"Abandon the restore of {shop.first}" in approve(restore, *abandon)
    with pytest.MonkeyPatch.context() as other_run:
        other_run.delenv(approved_plan.VARIABLE)
        stop(shop, AFTER_SWAP, "replace=true")
    assert "keep the incomplete data" in refused(restore, shop, *abandon)


@pytest.mark.variation
def test_approved_abandon_runs(shop, approve):
    stop(shop, LOAD, "replace=true")
    approve(restore, "backup=latest", "abandon=true")
    assert "was abandoned" in step(restore, shop, "backup=latest", "abandon=true").plan


@pytest.mark.variation
def test_approved_recovery_may_replay_more_transactions(shop, approve, monkeypatch):
    plans = []
    for row in (3, 4):
        shop.commit(f"INSERT INTO app.t VALUES ({row})")
        shop.catch_up()
        plans.append(shop.plan())
    shop.commit("DROP SCHEMA app")
    monkeypatch.setattr("steps.runbooks.restore.choice.find_plan", lambda *_, **__: plans.pop(0))
    # The source serves as the target here, so it has already executed the archived transactions.
    monkeypatch.setattr("steps.backups.recovery.run._beyond_backup", lambda *_, none=plans[0].skipped: none)
    monkeypatch.setattr("steps.backups.recovery.run._replay", lambda *_: die())
    assert "Replay 1 transaction." in approve(restore, "backup=latest", "until=latest")
    with pytest.raises(Killed):
        step(restore, shop, "backup=latest", "until=latest")
    assert sql(shop.primary, "SELECT phase FROM tiphys.restores") == [("done",)]
    monkeypatch.delenv(approved_plan.VARIABLE)
    step(restore, shop, "backup=latest", "abandon=true")  # Revert the recovery's settings on the shared server.


@pytest.fixture
def run_recovery(shop, monkeypatch):
    """A function that makes the next step use a plan, and stop before its replay."""
    # The source serves as the target here, so it has already executed the archived transactions.
    monkeypatch.setattr("steps.backups.recovery.run._beyond_backup", lambda _, plan: plan.gtids - plan.gtids)
    monkeypatch.setattr("steps.backups.recovery.conflicts.replay_relaxed", lambda *_: die())
    monkeypatch.setenv("TIPHYS_BINLOG_SUMMARIES", "false")
    return lambda plan: monkeypatch.setattr("steps.runbooks.restore.choice.find_plan", lambda *_, **__: plan)


def pass_on_summaries(monkeypatch, outputs):
    """Do what the template does with the output, which is empty if the step has not written it."""
    output = outputs / "internal_binlog_summaries"
    monkeypatch.setenv("TIPHYS_BINLOG_SUMMARIES", output.read_text() if output.exists() else "")


@pytest.mark.variation
def test_approved_and_resumed_recovery_analyzes_the_archive_once(shop, approve, run_recovery, monkeypatch, tmp_path):
    middle = archive_inserts(shop, "app.t", 6)
    shown = shop.plan()
    shop.commit("INSERT INTO app.t VALUES (3)")
    shop.catch_up()
    approved = shop.plan()
    resumed = shop.plan()
    shop.commit("DROP SCHEMA app")
    downloads = count_downloads(monkeypatch)

    run_recovery(shown)
    approve(restore, "backup=latest", "until=latest")
    pass_on_summaries(monkeypatch, tmp_path)
    for plan in (approved, resumed):
        run_recovery(plan)
        with pytest.raises(Killed):
            step(restore, shop, "backup=latest", "until=latest")
        monkeypatch.setenv("TIPHYS_BINLOG_SUMMARIES", "false")  # Only the cluster has them for another run.

    monkeypatch.delenv(approved_plan.VARIABLE)
    step(restore, shop, "backup=latest", "abandon=true")  # Revert the recovery's settings on the shared server.
    assert downloads[middle] == 1


@pytest.mark.slow
def test_conflict_after_the_approval_is_refused_before_the_load(shop, approve, run_recovery, monkeypatch, tmp_path):
    skip = shop.commit("INSERT INTO app.t VALUES (3)")
    shop.catch_up()
    shown = shop.plan(skip=skip)
    shop.commit("UPDATE app.t SET id = 4 WHERE id = 3")
    shop.catch_up()
    attempts = [shop.plan(skip=skip), shop.plan(skip=skip)]
    shop.commit("DROP SCHEMA app")
    run_recovery(shown)
    approve(restore, "backup=latest", f"skip-gtid={skip}")

    for plan in attempts:
        # The second attempt finds the conflict in the transactions that the first one has called decisive.
        pass_on_summaries(monkeypatch, tmp_path)
        run_recovery(plan)
        with pytest.raises(Refused, match=r"table app\.t: .* changes a row that is not in the copy"):
            step(restore, shop, "backup=latest", f"skip-gtid={skip}")
        assert sql(shop.primary, "SHOW SCHEMAS LIKE 'app'") == []


@pytest.mark.variation
def test_find_backup_reserves_only_the_approved_backup(shop, approve):
    shop.commit("DROP SCHEMA app")
    assert f"Restore {shop.first} into {shop.name}.\nCreate: event" in approve(find_backup, "backup=latest")
    assert step(find_backup, shop, "backup=latest").goes_on
    assert list(active_leases(shop.bucket, datetime.now(UTC))[0]) == [shop.first]
    newer = newer_backup(shop)
    assert newer in refused(find_backup, shop, "backup=latest")


@pytest.mark.variation
def test_cluster_without_a_primary_asks_but_may_replace_nothing(shop, approve):
    with pytest.MonkeyPatch.context() as outage:
        outage.setattr("steps.runbooks.restore.request.current_primary", lambda *_: None)
        assert "has no primary" in approve(restore, *REPLACE)
    assert "replace table `app`.`t`" in refused(restore, shop, *REPLACE)
