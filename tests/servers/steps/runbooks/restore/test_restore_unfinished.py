"""Tests of stopped restores: refused backups, the printed commands, `latest`, leases, and dry runs."""

import re
import shlex
from datetime import UTC, datetime

import pytest

from steps.backups.catalog.leases import active_leases
from steps.backups.physical.seeding import choice, seed
from steps.backups.restoring import stored_request as restore_request
from steps.backups.restoring import unfinished as restore_unfinished
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.spec.innodbcluster import DEFAULT_REQUEST
from steps.core.errors import BadParameters, Refused
from steps.runbooks.backup.step import backup
from steps.runbooks.deploy_cluster.step import create_or_update
from steps.runbooks.restore.find_backup import find_backup
from steps.runbooks.restore.step import restore
from tests.help.backups.binlogs import sql
from tests.help.backups.server import wait_for_a_free_name
from tests.help.runbooks.replace import Killed, die
from tests.help.runbooks.restore_shop import AFTER_SWAP, LOAD, SWAP, rows, shop, step, stop

__all__ = ["shop"]


def back_up(shop):
    wait_for_a_free_name()
    return step(backup, shop).backup


def printed(shop):
    """Return the parameters of the commands in the refusal of a backup: the one to finish and the one to abandon."""
    with pytest.raises(Refused, match="is unfinished") as refusal:
        step(backup, shop)
    commands = [shlex.split(text) for text in re.findall("`(.*?)`", str(refusal.value))]
    assert all(words[:5] == ["tiphys", "submit", "restore", "-n", "tiphys"] for words in commands)
    return [words[6::2] for words in commands]


def leased(shop):
    return list(active_leases(shop.bucket, datetime.now(UTC))[0])


@pytest.mark.variation
def test_printed_command_finishes_the_restore_with_its_parameters(shop):
    shop.commit("DROP SCHEMA app")
    stop(shop, LOAD, "schemas=app", "keep-events-disabled=true")
    assert leased(shop) == [shop.first]
    with pytest.raises(Refused, match="is unfinished"):
        step(backup, shop, "method=operator")
    outputs = step(restore, shop, *printed(shop)[0])
    assert (outputs.backup, outputs.disabled_events, rows(shop)) == (shop.first, "app.e", [(1,), (2,)])
    assert not leased(shop) and back_up(shop)


@pytest.mark.variation
@pytest.mark.parametrize(("statement", "replace"), [(LOAD, False), (AFTER_SWAP, True)])
def test_printed_command_abandons_the_restore(shop, statement, replace):
    sql(shop.primary, "SET GLOBAL local_infile = OFF")
    if not replace:
        shop.commit("DROP SCHEMA app")
    stop(shop, statement, f"replace={replace}")
    before, abandon = rows(shop), printed(shop)[1]
    step(restore, shop, *abandon, "dry-run=true")
    assert printed(shop)
    with pytest.raises(Refused, match=shop.first):
        step(restore, shop, "backup=other", "abandon=true")
    step(restore, shop, *abandon)
    assert back_up(shop) and rows(shop) == before
    assert sql(shop.primary, "SELECT @@local_infile") == [(0,)]


@pytest.mark.variation
def test_restore_of_an_earlier_release_is_refused_and_continued(shop):
    shop.commit("DROP SCHEMA app")
    stop(shop, LOAD, "schemas=app")
    shop.commit("DROP TABLE tiphys.restore_parameters")
    shop.back_up()
    finish, _ = printed(shop)
    assert "Resume" in step(restore, shop, *finish, "dry-run=true").plan
    assert step(restore, shop, "backup=latest", "schemas=app").backup == shop.first
    assert rows(shop) == [(1,), (2,)]


@pytest.mark.variation
@pytest.mark.parametrize("statement", [LOAD, SWAP])
def test_staged_restore_allows_backups_and_keeps_its_first_choice(shop, statement, capsys):
    shop.commit("DELETE FROM app.t")
    stop(shop, statement, "replace=true")
    newer = back_up(shop)
    assert step(restore, shop, "backup=latest", "replace=true", "tables=app.t", "dry-run=true").backup == newer
    assert step(restore, shop, "backup=latest", "replace=true").backup == shop.first
    assert rows(shop) == [(1,), (2,)]
    assert f"continues the unfinished restore of {shop.first}" in capsys.readouterr().err


@pytest.mark.variation
@pytest.mark.parametrize("reason", ["old", "abandoned", "named"])
def test_latest_is_resolved_again(shop, reason):
    stop(shop, LOAD, "replace=true", *([f"backup={shop.first}"] if reason == "named" else []))
    if reason == "old":
        shop.commit("UPDATE tiphys.restores SET started = started - INTERVAL 8 DAY")
    if reason == "abandoned":
        step(restore, shop, "backup=latest", "abandon=true")
        assert not sql(shop.primary, r"SHOW DATABASES LIKE 'tiphys\_%'")
    newer = back_up(shop)
    assert step(restore, shop, "backup=latest", "replace=true", "dry-run=true").backup == newer


@pytest.mark.variation
@pytest.mark.parametrize("change", ["DROP SCHEMA app", "UPDATE tiphys.restores SET workflow = 'recover-1/ab'"])
def test_dropped_restore_and_load_of_recover_table_allow_backups(shop, change):
    shop.commit("DROP SCHEMA app")
    stop(shop, LOAD)
    shop.commit(change)
    assert back_up(shop)


@pytest.mark.slow
def test_recovery_is_unfinished_until_its_replay_ends(shop, monkeypatch):
    shop.commit("INSERT INTO app.t VALUES (3)")
    shop.catch_up()
    shop.commit("DROP SCHEMA app")
    plan = shop.plan()
    monkeypatch.setattr("steps.runbooks.restore.choice.find_plan", lambda *_, **__: plan)
    # The source serves as the target here, so it has already executed the archived transactions.
    monkeypatch.setattr("steps.backups.recovery.run._beyond_backup", lambda *_: plan.gtids - plan.gtids)
    monkeypatch.setattr("steps.backups.recovery.run._replay", lambda *_: die())
    assert "Replay 1 transaction." in step(restore, shop, "backup=latest", "until=latest", "dry-run=true").plan
    scheduler = sql(shop.primary, "SELECT @@event_scheduler")
    with pytest.raises(Killed):
        step(restore, shop, "backup=latest", "until=latest")
    assert sql(shop.primary, "SELECT phase FROM tiphys.restores") == [("done",)]
    finish, abandon = printed(shop)
    assert finish[1:] == [f"backup={shop.first}", "until=latest"]
    step(restore, shop, *abandon)
    assert back_up(shop) and sql(shop.primary, "SELECT @@event_scheduler") == scheduler


@pytest.mark.slow
def test_new_cluster_is_not_backed_up_before_its_load_begins(shop, kube, monkeypatch):
    shop.commit("DROP SCHEMA app")
    found = step(find_backup, shop, "backup=latest", "servers=1")
    assert leased(shop) == [shop.first]
    monkeypatch.setenv(restore_request.VARIABLE, found.request)
    create_or_update(ClusterHandle(kube, "new"), DEFAULT_REQUEST, earlier=None)
    kube.annotate("innodbclusters", shop.name, kube.cluster("new")["metadata"]["annotations"])
    assert printed(shop)[0][1:] == [f"backup={shop.first}", "servers=1", "create=true", "routers=0"]
    shop.back_up()
    assert step(find_backup, shop, "backup=latest").found == shop.first
    step(restore, shop, "backup=latest", "create=true", f"chosen={shop.first}")
    assert rows(shop) == [(1,), (2,)] and not leased(shop)
    assert restore_request.ANNOTATION not in kube.cluster(shop.name)["metadata"].get("annotations", {})


@pytest.mark.variation
def test_unfinished_clone_is_refused_until_it_is_abandoned(shop, kube):
    assert restore_unfinished.FINISHED_ANNOTATION == choice.FINISHED_ANNOTATION
    kube.annotate("innodbclusters", shop.name, {seed.BACKUP_ANNOTATION: "shop-1"})
    finish, abandon = printed(shop)
    assert {"backup=shop-1", "create=true"} <= set(finish)
    with pytest.raises(BadParameters, match="Omit create"):
        step(find_backup, shop, *abandon)
    step(restore, shop, *abandon)
    assert back_up(shop)


def test_dry_run_lists_the_changes_and_makes_none(shop):
    shop.commit("CREATE VIEW app.v AS SELECT 1", "CREATE TABLE app.log (id INT PRIMARY KEY)")
    name = shop.back_up(exclude=("app.log",))
    shop.commit("DROP VIEW app.v", "CREATE TABLE app.newer (id INT PRIMARY KEY)")
    before = shop.executed(), shop.bucket.keys("")
    with pytest.raises(Refused, match="already has app"):
        step(restore, shop, f"backup={name}", "dry-run=true")
    assert step(restore, shop, f"backup={name}", "replace=true", "dry-run=true").plan.splitlines() == [
        "Create: view `app`.`v`",
        "Replace: event `app`.`e`, table `app`.`t`",
        "Remove, because the backup lacks them (tables are moved aside): table `app`.`newer`",
        "Keep: table `app`.`log`",
        "Estimated time: not measured for a dump of this size.",
    ]
    new = ["cluster=copy", f"backup={name}", "dry-run=true"]
    assert not step(find_backup, shop, *new).goes_on
    assert step(restore, shop, *new, "create=true").plan.startswith("Deploy the cluster copy.\nCreate: event")
    assert (shop.executed(), shop.bucket.keys("")) == before
