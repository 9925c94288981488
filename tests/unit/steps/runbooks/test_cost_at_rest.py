"""Tests that permanent work makes few requests while nothing changes, and still notices each change in time."""

from datetime import UTC, datetime, timedelta

import pytest

from steps.backups.binlogs.archive.layout import archives_of
from steps.backups.catalog import recent
from steps.backups.catalog.keep import Keep, keep_key, write_keep
from steps.backups.catalog.listing import finished_backups
from steps.backups.catalog.verifications import record_damage
from steps.orchestration.standby.records import FOLDER, Kind
from steps.runbooks.mirror_backups.following import AUDIT_SECONDS, BINLOG_SECONDS, PRESENCE_SECONDS, WATCH_SECONDS
from tests.help.backups.mirror import ONLY_NEWEST
from tests.help.backups.quiet_site import CHECKS, HOUR, QuietSite
from tests.help.s3.pieces import GeneratedArchive

SWITCH_RECORD = f"{FOLDER}/tiphys/shop/20300101-000000000000.0a.{Kind.REVOCATION}.json"


@pytest.fixture
def site():
    with QuietSite(**ONLY_NEWEST) as quiet:
        quiet.settle()
        yield quiet


def copied(site):
    return archives_of(site.copy, "tiphys", "shop")[0].extent()


def requests_of_an_hour(**options):
    with QuietSite(**options) as site:
        site.settle()
        requests = site.run(HOUR)
        assert datetime.now(UTC) - site.mirror.status().until < timedelta(seconds=options.get("max_lag", 10))
        return requests


def test_idle_hour_takes_at_most_6000_requests_and_only_the_checks_grow_with_the_backups():
    few, many = (requests_of_an_hour(backups=count) for count in (2, 10))
    assert many.total() <= 6000
    assert {worker for worker, _ in many - few} == {CHECKS}


def test_longer_lag_keeps_a_cluster_with_a_router_below_6000_requests():
    assert requests_of_an_hour(commit_seconds=6, max_lag=60).total() <= 6000


@pytest.mark.parametrize("count", [1, 3, 97])
def test_reported_pieces_arrive_in_the_next_pass(site, count):
    site.made.add(count)
    site.run(BINLOG_SECONDS)
    assert copied(site).last == site.made.last
    assert site.copy.get(site.made.last.file) == site.source.get(site.made.last.file)


def test_last_piece_of_a_killed_archiver_arrives_without_its_status(site):
    site.is_archiving = False
    site.made.add(with_status=False)
    site.run(10 + 2 * BINLOG_SECONDS)
    assert copied(site).last == site.made.last


def test_new_history_arrives_once_the_old_one_is_silent(site):
    site.is_archiving = False
    successor = GeneratedArchive(site.source, cluster="shop", days=0).add()
    site.run(10 + 2 * BINLOG_SECONDS)
    assert copied(site).last == successor.last


def test_damaged_piece_is_reported_and_copied_after_its_repair(site):
    key = site.made.add().last.file
    content = site.source.get(key)
    site.source.put(key, content[::-1])
    site.run(BINLOG_SECONDS)
    assert key in site.mirror.status().rejected[0]
    assert not site.copy.keys(key)
    site.source.put(key, content)
    site.run(BINLOG_SECONDS)
    assert site.copy.get(key) == content
    assert not site.mirror.status().rejected


def test_switch_record_arrives_with_the_next_status(site):
    site.source.put(SWITCH_RECORD, b"{}")
    site.made.add()
    site.run(BINLOG_SECONDS)
    assert site.copy.keys(SWITCH_RECORD)


def test_status_does_not_overtake_a_switch_record_that_is_written_during_a_full_pass(site, monkeypatch):
    run_pass = site.mirror.binlogs.run_pass

    def revoke_and_run(*arguments):
        site.source.put(SWITCH_RECORD, b"{}")
        site.made.add()
        run_pass(*arguments)

    monkeypatch.setattr(site.mirror.binlogs, "run_pass", revoke_and_run)
    site.mirror.copy_binlogs()
    assert copied(site).last == site.made.last
    assert site.copy.keys(SWITCH_RECORD)


@pytest.mark.parametrize("file", ["rows.zst", "tiphys.json"])
def test_lost_copy_is_replaced_in_time(site, file):
    key = f"backups/{site.names[0]}/{file}"
    site.copy.delete(key)
    site.run(PRESENCE_SECONDS + WATCH_SECONDS)
    assert site.copy.get(key) == site.source.get(key)


def test_request_to_keep_a_backup_arrives_with_the_next_audit(site):
    write_keep(site.source, site.names[0], "tiphys", Keep(datetime.now(UTC) + timedelta(days=30)))
    site.run(AUDIT_SECONDS)
    assert site.copy.keys(keep_key(site.names[0]))


def test_rejected_backup_is_copied_after_its_repair(site):
    key = f"backups/{site.back_up()}/rows.zst"
    site.source.put(key, b"junk")
    site.run(2 * AUDIT_SECONDS)
    assert site.mirror.status().rejected
    site.source.put(key, b"rows")
    site.run(AUDIT_SECONDS)
    assert site.copy.get(key) == b"rows"


def test_mirror_is_pruned_although_nothing_changes(site):
    site.clock.shift(timedelta(days=15))
    site.run(10)
    assert [each.name for each in finished_backups(site.copy)] == site.names[-1:]


@pytest.mark.parametrize("most_backups", [1, 50])
def test_scheduler_passes_over_backups_that_cannot_be_rolled_forward(site, monkeypatch, most_backups):
    monkeypatch.setattr(recent, "MOST_BACKUPS", most_backups)
    record_damage(site.source, site.back_up(), "tiphys", "run")
    site.back_up(include=("one.table",))
    site.source.delete(f"backups/{site.back_up()}/tiphys.json")
    site.source.put(f"backups/{site.back_up()}/tiphys.json", b"damaged")
    assert site.schedule().backup == site.names[-1]
