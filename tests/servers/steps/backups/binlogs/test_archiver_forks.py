"""Tests of how archiving, health checks and recovery handle a real server that reuses its GTIDs."""

import json
import shutil
import time
from dataclasses import replace
from datetime import UTC, datetime

import pytest

from steps.backups.binlogs.archive.spans import span_of
from steps.backups.binlogs.members import read_logs
from steps.backups.binlogs.recovery_plan import RecoveryTarget
from steps.backups.catalog.listing import read_catalog
from steps.backups.loading.rows import Target
from steps.backups.recovery.run import recover
from steps.backups.recovery.target import find_plan
from steps.backups.status.binlogs import read_binlog_status
from steps.clients.mysql.gtid import GtidSet
from steps.core.errors import Refused
from steps.runbooks.archive_binlogs.history import open_history
from steps.runbooks.verify_backup.replay import check_archive
from tests.help.backups.binlogs import Archived, histories, purge, reset_gtids, sql
from tests.help.backups.server import test_address, wait_for_a_free_name
from tests.help.mysql.group import ROOT, as_new, mysql_group
from tests.help.waiting import eventually
from tiphys.binlogs.status import history_lines, history_values

pytestmark = pytest.mark.variation


@pytest.fixture(scope="module")
def source(tmp_path_factory):
    with mysql_group(tmp_path_factory.mktemp("source"), [test_address(96, 82)]) as servers:
        yield servers[0]


@pytest.fixture
def shop(source, bucket):
    as_new(source)
    sql(source, "CREATE SCHEMA shop", "CREATE TABLE shop.t (id INT PRIMARY KEY, n INT DEFAULT 0)")
    return Archived([source], bucket)


def insert(shop, number):
    return shop.commit(f"INSERT INTO shop.t (id) VALUES ({number})")


def overtake(shop, gtids):
    """Commit new transactions until the server has reassigned every GTID in `gtids`, and then commit one more."""
    shop.commit(*["UPDATE shop.t SET n = n + 1"] * (len(gtids - shop.executed()) + 1))
    assert shop.executed().contains(gtids)


def recovered(shop, standalone, backup="latest", **target):
    as_new(standalone)
    sql(standalone, "RESET BINARY LOGS AND GTIDS")
    recover(
        Target(standalone.address, ROOT),
        find_plan(shop.bucket, backup, shop.name, "tiphys", RecoveryTarget(**target), kube=None, location=None),
    )
    return [number for (number,) in sql(standalone, "SELECT id FROM shop.t ORDER BY id")]


def backup_named(shop, name):
    return next(item for item in read_catalog(shop.bucket).backups if item.name == name)


def status(shop):
    return read_binlog_status(
        shop.bucket, shop.resource, read_catalog(shop.bucket).backups, datetime.now(UTC), check_pieces=False, keys=None
    )


def verified(shop, name, standalone):
    scratch = Target(standalone.address, ROOT)
    return check_archive(shop.bucket, backup_named(shop, name), scratch, lambda: (shop.addresses, ROOT), compare=None)


def catch_up(shop):
    with shop.archiving_across_forks(max_lag=0.5):
        pass


def restart(server, prepare):
    server.kill()
    prepare()
    server.start()
    server.wait()
    server.join(bootstrap=True)


@pytest.mark.soak
def test_gtid_reset_during_archiving_starts_history_that_needs_a_backup(shop, standalone):
    first = shop.back_up()
    with shop.archiving_across_forks():
        archived = insert(shop, 1)
        eventually(lambda: shop.archive.extent().last.known.contains(archived))
        reset_gtids(shop.primary)
    new, old = histories(shop)
    fork = old.history.ended_by
    assert (new.history.parent, new.history.begun_by) == (old.history.name, fork)
    assert status(shop).needs_backup and status(shop).fork == fork
    assert "no longer follows" in verified(shop, first, standalone).problem

    with pytest.raises(Refused, match=r"forked.*submit backup.*set until=") as refusal:
        shop.plan()
    advised = datetime.fromisoformat(str(refusal.value).rpartition("until=")[2].rstrip("."))
    assert recovered(shop, standalone, until=advised) == [1]

    assert backup_named(shop, shop.back_up()).gtid_executed == ""
    insert(shop, 2)
    catch_up(shop)
    assert not status(shop).needs_backup and len(histories(shop)) == 2
    assert recovered(shop, standalone) == [1, 2]


def test_gtid_reset_while_archiver_is_down_is_detected_after_reuse(shop, standalone):
    first = shop.back_up()
    wait_for_a_free_name()
    reused = insert(shop, 1)
    catch_up(shop)
    old = shop.archive.extent()
    reset_gtids(shop.primary)
    insert(shop, 2)
    after_fork = shop.back_up()
    assert span_of(backup_named(shop, after_fork), old) is None, "although the archive has all of its GTIDs"
    overtake(shop, old.last.known)
    insert(shop, 3)
    found = verified(shop, first, standalone)
    assert "different transactions" in found.problem and found.rpo_seconds is None

    catch_up(shop)
    catalog, (new, old) = read_catalog(shop.bucket), (item.extent() for item in histories(shop))
    assert status(shop).backup == after_fork and status(shop).has_forked(catalog.at)
    assert history_values(old, catalog, newest=False)["state"] == "ended"
    assert "after a fork" in "".join(history_lines(new, catalog, newest=True))
    assert recovered(shop, standalone) == [1, 2, 3]
    (gtid,) = reused
    with pytest.raises(Refused, match=f"reused GTIDs.*{after_fork}.*{first}"):
        recovered(shop, standalone, until_gtid=gtid)
    assert recovered(shop, standalone, first, until_gtid=gtid) == [1]


@pytest.mark.soak
def test_a_reset_is_found_if_nothing_was_archived_before_it(shop):
    shop.bucket.delete(f"{shop.archive.prefix}history.json")
    shop.bucket.delete(shop.archive.manifest_key(0))
    insert(shop, 1)
    logs = read_logs(shop.addresses, ROOT)
    shop.archive = open_history(shop.bucket, shop.archive.history, logs, credentials=ROOT, restored="")
    known = shop.archive.extent().last.known
    reset_gtids(shop.primary)
    overtake(shop, known)
    catch_up(shop)
    assert len(histories(shop)) == 2


@pytest.mark.soak
def test_gtid_reset_and_reuse_between_two_polls_is_detected(shop):
    with shop.archiving_across_forks(max_lag=200):
        eventually(lambda: "Binlog Dump GTID" in str(sql(shop.primary, "SHOW PROCESSLIST")))
        known = shop.executed() | insert(shop, 1)
        reset_gtids(shop.primary)
        overtake(shop, known)
    assert len(histories(shop)) == 2


@pytest.mark.soak
def test_restart_purge_and_reset_with_same_gtids_continue_the_history(shop, standalone):
    shop.back_up()
    with shop.archiving_across_forks():
        insert(shop, 1)
        restart(shop.primary, lambda: None)
        insert(shop, 2)
    purge(shop.primary)
    catch_up(shop)
    executed = shop.executed()
    sql(shop.primary, "STOP GROUP_REPLICATION", "RESET BINARY LOGS AND GTIDS", f"SET GLOBAL gtid_purged = '{executed}'")
    shop.primary.join(bootstrap=True)
    insert(shop, 3)
    catch_up(shop)
    assert len(histories(shop)) == 1 and recovered(shop, standalone) == [1, 2, 3]


@pytest.mark.soak
@pytest.mark.parametrize("overtaken", [False, True])
@pytest.mark.parametrize("archived", [False, True])
def test_a_backup_of_transactions_that_a_rollback_lost_is_not_continued(
    shop, standalone, tmp_path, archived, overtaken
):
    data = shop.primary.folder / "data"
    shop.back_up()
    insert(shop, 1)
    catch_up(shop)
    restart(shop.primary, lambda: shutil.copytree(data, tmp_path / "snapshot"))
    insert(shop, 2)
    lost = backup_named(shop, shop.back_up())
    if archived:
        catch_up(shop)
    time.sleep(2)  # Wait longer than the tolerated clock skew.
    restart(shop.primary, lambda: (shutil.rmtree(data), shutil.move(tmp_path / "snapshot", data)))
    if overtaken:
        overtake(shop, GtidSet.parse(lost.gtid_executed))
    catch_up(shop)
    assert len(histories(shop)) == 1 + archived and status(shop).backup != lost.name
    if archived:
        assert recovered(shop, standalone, until=histories(shop)[1].history.ended_by.after) == [1, 2]
        shop.back_up()
    insert(shop, 3)
    catch_up(shop)
    assert recovered(shop, standalone) == [1, 3]


@pytest.mark.soak
def test_fork_missed_by_older_archiver_is_detected_and_splits_backups(shop, standalone):
    first = shop.back_up()
    wait_for_a_free_name()
    insert(shop, 1)
    shop.catch_up()
    key = f"{shop.archive.prefix}history.json"
    released = ("format", "namespace", "cluster", "id", "group", "created", "administrator", "parent")
    shop.bucket.put(key, json.dumps({name: json.loads(shop.bucket.get(key))[name] for name in released}).encode())
    reset_gtids(shop.primary)
    insert(shop, 2)
    after_fork = shop.back_up()
    shop.archive.save_status(replace(shop.archive.extent().status, complete_until=datetime.now(UTC)))
    catch_up(shop)
    spans = {
        name: [span_of(backup_named(shop, name), item.extent()) is not None for item in histories(shop)]
        for name in (first, after_fork)
    }
    assert spans == {first: [False, True], after_fork: [True, False]}
    assert recovered(shop, standalone) == [1, 2]
