"""Tests of the archiver on a real group, while members and S3 fail."""

import json
import os
import uuid
from contextlib import closing, contextmanager
from dataclasses import replace
from datetime import timedelta

import pytest

from steps.backups.binlogs.commits import read_commits
from steps.backups.binlogs.members import read_logs
from steps.clients.mysql.binlog import stream
from steps.clients.s3 import retry
from steps.runbooks.archive_binlogs.history import open_history
from tests.help.backups.binlogs import Archived, assert_holds_once, purge, sql
from tests.help.s3.faults import ALWAYS, Fault, bucket_of
from tests.help.waiting import eventually

pytestmark = pytest.mark.variation


@pytest.fixture
def proxy(faulty, monkeypatch):
    monkeypatch.setattr(retry, "BACKOFF_SECONDS", ())
    yield faulty[1]
    faulty[1].meet()


@pytest.fixture
def shop(group, faulty):
    sql(
        group[0],
        "CREATE SCHEMA IF NOT EXISTS shop",
        "CREATE TABLE IF NOT EXISTS shop.t (id SERIAL PRIMARY KEY, note LONGBLOB)",
    )
    with closing(bucket_of(faulty[0].environment(S3_ENDPOINT=faulty[1].url))) as bucket:
        yield Archived(group, bucket)


@pytest.fixture
def logged(capsys):
    lines = []

    def of(event):
        lines.extend(json.loads(line) for line in capsys.readouterr().err.splitlines() if line.startswith("{"))
        return [line for line in lines if line["event"] == event]

    return of


def write(shop, note="''", applied_on=()):
    gtids = shop.commit(f"INSERT INTO shop.t (note) VALUES ({note})")
    for member in applied_on:
        sql(member, f"SELECT WAIT_FOR_EXECUTED_GTID_SET('{gtids}')")
    return gtids


def archived(shop, gtids):
    """Wait until `gtids` are archived. Return the ordinal of the member from which the newest archive file was read."""
    eventually(lambda: shop.archive.extent().last.known.contains(gtids))
    return int(shop.archive.extent().last.source.partition("/")[0][-1])


def problem(shop):
    status = shop.archive.extent().status
    return status.problem if status else ""


@contextmanager
def corrupted(member, text):
    """Change the last occurrence of a text in a member's binary log."""
    path = member.folder / "data" / sql(member, "SHOW BINARY LOGS")[-1][0]
    with path.open("r+b") as file:
        at = file.read().rindex(text)
        os.pwrite(file.fileno(), text[::-1], at)
        try:
            yield
        finally:
            os.pwrite(file.fileno(), text, at)


def test_archiver_switches_members_without_a_gap(shop, group):
    write(shop, applied_on=group)
    sql(group[2], "FLUSH BINARY LOGS")
    first = write(shop, applied_on=group)
    purge(group[0])
    purge(group[1])
    with shop.archiving():
        assert archived(shop, first) == 2
        shop.addresses[f"{shop.name}-2"] = ""
        eventually(lambda: archived(shop, write(shop)) != 2)
    assert_holds_once(shop.archive, shop.executed())


def test_no_gap_is_recorded_while_offline_member_may_have_the_transactions(shop, group):
    wanted = write(shop, applied_on=group)
    purge(group[0])
    purge(group[1])
    shop.addresses[f"{shop.name}-2"] = ""
    with shop.archiving():
        eventually(lambda: f"purged {wanted}" in problem(shop))
        shop.addresses[f"{shop.name}-2"] = group[2].address
    assert_holds_once(shop.archive, shop.executed())


def test_every_kind_of_transaction_has_the_same_commit_time_on_all_members(shop, group):
    insert, before = "INSERT INTO shop.t (note) VALUES ('')", shop.executed()
    for statements in (
        ("CREATE TABLE shop.kinds (id INT PRIMARY KEY)", "ANALYZE TABLE shop.kinds", "DROP TABLE shop.kinds"),
        ("CREATE USER kinds", "FLUSH PRIVILEGES", "DROP USER kinds"),
        (f"SET gtid_next = '{uuid.uuid4()}:1'", "COMMIT"),
        ("SET gtid_next = 'AUTOMATIC:kinds'", insert),
        ("SET binlog_transaction_compression = ON", insert),
        ("XA START 'x'", insert, "XA END 'x'", "XA PREPARE 'x'", "XA COMMIT 'x'"),
        ("SET original_commit_timestamp = 1700000000000001", insert),
    ):
        shop.commit(*statements)
    comparable = shop.executed() - before
    # Simulate a transaction replicated from MySQL 5.7, which has no commit timestamp.
    shop.commit("SET original_commit_timestamp = 0", insert)
    write(shop, applied_on=group)
    gtids = shop.executed() - before
    times = [read_commits(item, shop.account, gtids) for item in read_logs(shop.addresses, shop.account)]
    assert times[0] == times[1] == times[2] and set(comparable) < set(times[0])


def test_archiver_switches_away_from_a_lagging_member(shop, group):
    with closing(group[1].connect()) as blocker, shop.archiving():
        blocker.cmd_query("LOCK TABLES shop.t READ")
        assert archived(shop, write(shop)) != 1
    assert_holds_once(shop.archive, shop.executed())


def test_a_working_stream_is_kept_while_no_member_answers_new_connections(shop):
    with shop.archiving():
        archived(shop, write(shop))
        shop.addresses = dict.fromkeys(shop.addresses, "")
        eventually(lambda: "no member is ONLINE" in problem(shop))
        archived(shop, write(shop))


@pytest.mark.soak
def test_a_member_that_is_slow_to_send_gets_more_time(shop, monkeypatch, logged):
    monkeypatch.setattr(stream, "SILENCE_SECONDS", 0.05)  # Make the read timeout shorter than the heartbeat interval.
    with shop.archiving():
        eventually(lambda: "nothing for 0.1 s" in str(logged("archiving-interrupted")) and logged("archiving-resumed"))


@pytest.mark.parametrize("padding", [0, 3_000_000])
def test_corrupt_event_is_logged_and_read_from_another_member(shop, group, logged, padding):
    write(shop)
    write(shop, f"CONCAT(REPEAT('x', {padding}), 'marker')", group)
    with corrupted(group[1], b"marker"):
        shop.catch_up()
    assert logged("binlog-corruption-found")[0]["source"].startswith(f"{shop.name}-1/")
    assert_holds_once(shop.archive, shop.executed())


@pytest.mark.soak
def test_corruption_of_only_copy_is_logged_once_and_advice_resolves_it(shop, logged):
    shop.addresses = {f"{shop.name}-0": shop.primary.address}
    write(shop)
    lost = write(shop, "'marker'")
    with corrupted(shop.primary, b"marker"), shop.archiving():
        eventually(lambda: len(logged("member-followed")) > 2)
        assert "wrong checksum" in problem(shop) and "PURGE BINARY LOGS" in problem(shop)
        assert len(logged("binlog-corruption-found")) == 1
        purge(shop.primary)
        write(shop)
    assert [gap.gtids for gap in shop.archive.extent().last.gaps] == [lost]


@pytest.mark.parametrize(
    "fault",
    [
        Fault(answer=(503, "ServiceUnavailable"), times=ALWAYS),
        Fault("PUT", "/pieces/", answer=(403, "AccessDenied"), times=ALWAYS),
        Fault("PUT", "/pieces/", lose_answer=True),
    ],
    ids=["away", "denied", "answer-lost"],
)
def test_archiver_catches_up_after_s3_failure(shop, proxy, logged, fault):
    with shop.archiving():
        proxy.meet(replace(fault))
        write(shop)
        eventually(lambda: any("S3" in line["reason"] for line in logged("archiving-interrupted")))
        proxy.meet()
        archived(shop, write(shop))
        eventually(lambda: not problem(shop))
    assert logged("archiving-resumed")
    assert_holds_once(shop.archive, shop.executed())


def test_a_failure_of_s3_is_not_blamed_on_the_member(shop, group, proxy):
    gtids = write(shop, applied_on=group)
    proxy.meet(Fault("PUT", "/files/", answer=(503, "SlowDown"), times=2))
    shop.catch_up()
    assert archived(shop, gtids) != 0


@pytest.mark.soak
def test_the_upload_of_a_killed_archiver_is_removed(shop):
    client, bucket = shop.bucket.client, shop.bucket.name
    abandoned, ahead = shop.archive.new_file_key(1), shop.archive.new_file_key(2)
    for key in (abandoned, ahead):
        client.create_multipart_upload(Bucket=bucket, Key=key)
    write(shop)
    shop.catch_up()
    uploads = client.list_multipart_uploads(Bucket=bucket, Prefix=shop.archive.prefix)["Uploads"]
    assert [item["Key"] for item in uploads] == [ahead]


@pytest.mark.soak
def test_concurrent_archivers_log_the_conflict_and_store_nothing_twice(shop, logged):
    with shop.archiving(max_lag=0.5), shop.archiving(max_lag=0.5):
        for _ in range(10):
            write(shop)
        eventually(lambda: write(shop) and str(logged("archiving-interrupted")).count("another archiver"))
    assert_holds_once(shop.archive, shop.executed())
    assert len(shop.bucket.keys(f"{shop.archive.prefix}files/")) == shop.archive.extent().last.number


def test_parent_of_new_history_is_found_by_gtids_or_backup(shop):
    old = replace(shop.archive.history, namespace=shop.name)
    logs = read_logs(shop.addresses, shop.account)
    assert open_history(shop.bucket, old, logs, restored="", credentials=None).history.parent == ""
    shop.bucket.put(f"binlogs/{shop.name}/unrelated/1/history.json", b"damaged")
    new = replace(old, id="new", group="another", created=old.created + timedelta(days=1))
    assert open_history(shop.bucket, new, logs, restored="", credentials=None).history.parent == old.name

    without_gtids = [replace(item, executed=item.executed - item.executed) for item in logs]
    elsewhere = replace(new, namespace=f"{shop.name}-copy")
    restored = open_history(shop.bucket, elsewhere, without_gtids, shop.back_up(include=("shop.t",)), credentials=None)
    assert restored.history.parent == shop.archive.history.name
