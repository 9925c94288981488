"""Tests of verifying a real binlog archive by replaying it into a real server."""

from datetime import UTC, datetime

import pytest

from steps.backups.catalog.listing import read_catalog
from steps.backups.loading.rows import Target
from steps.core.errors import StepError
from steps.orchestration.verification.server_failure import Failure, server_failure
from steps.runbooks.verify_backup import replay
from tests.help.backups.binlogs import Archived, purge, sql
from tests.help.mysql.group import ROOT, as_new

TABLE = ("CREATE SCHEMA shop", "CREATE TABLE shop.t (id INT PRIMARY KEY)")


@pytest.fixture
def shop(server, bucket, standalone):
    for each in (server, standalone):
        as_new(each)
    cluster = Archived([server], bucket)
    for each in (server, standalone):
        sql(each, *TABLE)
    cluster.back_up()
    return cluster


def check(shop, standalone, *, live=True, compare=None):
    (backup,) = read_catalog(shop.bucket).latest(shop.name, "tiphys")
    addresses = shop.addresses if live else {}
    return replay.check_archive(
        shop.bucket, backup, Target(standalone.address, ROOT), lambda: (addresses, ROOT), compare
    )


def test_rpo_is_age_of_oldest_unarchived_write_before_the_replay(shop, standalone, monkeypatch):
    archived = shop.commit("INSERT INTO shop.t VALUES (1)")
    shop.catch_up()
    found = check(shop, standalone)
    assert (found.rpo_seconds, found.last_gtid, found.problem) == (0, str(archived), "")
    assert sql(standalone, "TABLE shop.t") == [(1,)]
    assert not found.resumed

    found = check(shop, standalone, live=False)
    assert found.resumed, "the server already had the transaction, so the duration is not a rate"
    assert (found.rpo_seconds, found.transactions) == (None, 1) and "not compared" in found.notes[0]

    times = [datetime.now(UTC)]
    missing = shop.commit("INSERT INTO shop.t VALUES (2)")
    monkeypatch.setattr(replay.ScratchRecovery, "advance", lambda *_: times.append(datetime.now(UTC)))
    found = check(shop, standalone)
    assert found.missing == str(missing) and 0 < found.rpo_seconds <= (times[1] - times[0]).total_seconds()


def test_stopped_archiver_replay_error_damage_and_gap_are_reported(shop, standalone):
    assert "before this backup" in check(shop, standalone).problem

    clash = shop.commit("INSERT INTO shop.t VALUES (1)")
    sql(standalone, "INSERT INTO shop.t VALUES (1)")
    shop.catch_up()
    found = check(shop, standalone)
    assert f"rejected transaction {clash}" in found.problem and found.rpo_seconds is None

    file = shop.archive.extent().last.file
    shop.bucket.put(file, shop.bucket.get(file)[::-1])
    assert file in check(shop, standalone).problem

    lost = shop.commit("INSERT INTO shop.t VALUES (2)")
    purge(shop.primary)
    shop.catch_up()
    assert f"gap after this backup: {lost}" in check(shop, standalone).problem


def test_replay_that_omits_an_account_is_reported_as_incomplete(shop, standalone):
    # The replay skips this whole CREATE USER statement, because it includes the operator's account `mysqlmetrics`.
    shop.commit("CREATE USER mysqlmetrics, clerk")
    shop.catch_up()
    found = check(shop, standalone)
    assert "clerk" in found.incomplete and not found.problem
    assert check(shop, standalone).incomplete == found.incomplete, "a retry must report the same account"


@pytest.mark.soak
def test_stored_column_replayed_in_another_time_zone_is_a_difference(shop, standalone):
    shop.commit(
        "CREATE TABLE shop.sales (id INT PRIMARY KEY, at TIMESTAMP NULL, day DATE AS (DATE(at)) STORED)",
        "SET time_zone = '+12:45'",
        # Insert the NULL row first, because only then does the applier compute a different `day` than the source.
        "INSERT INTO shop.sales (id, at) VALUES (0, NULL), (1, '2026-03-02 00:30:00')",
    )
    shop.catch_up()
    found = check(shop, standalone, compare=replay.CompareOptions(parallel=1))
    assert [sql(each, "SELECT DAY(day) FROM shop.sales WHERE id = 1") for each in (shop.primary, standalone)] == [
        [(2,)],
        [(1,)],
    ]
    assert [each.name for each in found.comparison.differences if each.kind == "table"] == ["`shop`.`sales`"]


@pytest.mark.variation
def test_full_table_on_the_scratch_server_is_not_a_problem_of_the_archive(shop, standalone, request):
    request.addfinalizer(lambda: sql(standalone, "SET GLOBAL max_heap_table_size = DEFAULT"))
    sql(standalone, "SET GLOBAL max_heap_table_size = 16384")
    sql(standalone, "ALTER TABLE shop.t ENGINE = MEMORY")
    shop.commit(f"INSERT INTO shop.t VALUES {', '.join(f'({number})' for number in range(1000))}")
    shop.commit("INSERT INTO shop.t VALUES (-1)")  # MEMORY cannot roll back, so the first one counts as executed.
    shop.catch_up()
    with pytest.raises(StepError) as caught:
        check(shop, standalone)
    assert server_failure(caught.value) is Failure.DISK
