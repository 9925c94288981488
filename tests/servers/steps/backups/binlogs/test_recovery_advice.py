"""Tests that a recovery accepts the times that its refusals advise, with generated archives in a real S3 server."""

import re
from dataclasses import replace
from datetime import datetime, timedelta

import pytest

from steps.backups.binlogs.archive.documents import Fork, Gap, Piece
from steps.backups.binlogs.archive.layout import Archive
from steps.backups.binlogs.recovery_plan import RecoveryTarget, plan_recovery
from steps.backups.catalog.listing import read_catalog
from steps.core.errors import Refused
from tests.help.s3.pieces import GeneratedArchive

SECOND = timedelta(seconds=1)


@pytest.fixture
def shop(bucket):
    """An archive that starts at a whole second and gets a transaction every 0.3 seconds."""
    return GeneratedArchive(bucket, interval=0.3 * SECOND)


def plan(shop, until=None):
    """Plan a recovery from backups whose times are in whole seconds, as in real manifests."""
    backups = [
        replace(backup, begin=backup.begin.replace(microsecond=0), end=backup.end.replace(microsecond=0))
        for backup in read_catalog(shop.bucket, leftovers=False).latest(shop.cluster, "tiphys")
    ]
    return plan_recovery(shop.bucket, backups, RecoveryTarget(until=until), None)


def refusal(shop, until=None):
    with pytest.raises(Refused) as error:
        plan(shop, until)
    return str(error.value)


def advised_until(shop):
    return datetime.fromisoformat(re.search(r"set until=(\S+Z)", refusal(shop))[1])


def fork(shop, after):
    ended_by = Fork(after=after, found=after + 7 * SECOND, reason="the primary lost transactions")
    Archive(shop.bucket, replace(shop.archive.history, ended_by=ended_by)).save_history()


def begin_newer_history(shop, created):
    archive = Archive(shop.bucket, replace(shop.archive.history, id="newer", created=created))
    archive.append(Piece(number=0, known=shop.last.known, newest=created))
    archive.save_history()


def test_advised_time_is_accepted_if_history_forked_within_the_second_of_its_backup(shop):
    shop.back_up(0)
    fork(shop, shop.add(2).last.newest)
    until = advised_until(shop)
    assert plan(shop, until).gtids == shop.gtids(1, 2)
    assert until == shop.last.newest
    assert "because its history forked" in refusal(shop, until + timedelta.resolution)


def test_older_backup_is_used_if_the_newest_may_be_later_than_the_end_of_the_archive(shop):
    older = shop.back_up(0)
    shop.add(5).back_up(5)
    fork(shop, shop.last.newest)
    found = plan(shop, advised_until(shop))
    assert (found.backup.name, found.gtids) == (older, shop.gtids(1, 5))


def test_plain_restore_is_advised_if_no_time_can_be_recovered(shop):
    backup = shop.back_up(0)
    fork(shop, shop.created)
    message = refusal(shop)
    assert f"set backup={backup} and until=backup" in message and message.count("until=") == 1
    assert "Set until=backup" in refusal(shop, shop.created)


def test_backup_is_not_used_for_a_time_in_its_second_without_a_later_transaction(shop):
    shop.add(3).back_up(1)
    for seconds in (0.2, 0.5):
        assert "any backup from before that time" in refusal(shop, shop.created + seconds * SECOND)
    assert plan(shop, shop.created + 0.6 * SECOND).gtids == shop.gtids(2)


def test_advised_time_is_before_a_newer_history_that_overlaps_the_archive(shop):
    shop.back_up(0)
    shop.add(5)
    begin_newer_history(shop, shop.created + 1.4 * SECOND)
    assert plan(shop, advised_until(shop)).gtids == shop.gtids(1, 4)


def test_no_time_is_advised_if_a_gap_begins_within_the_second_of_the_backup(shop):
    shop.back_up(0)
    gap = Gap(shop.gtids(1), shop.created + 0.5 * SECOND, shop.created + 5 * SECOND)
    shop.last = Piece(number=1, known=shop.gtids(0, 1), newest=gap.after + timedelta.resolution, gaps=(gap,))
    shop.archive.append(shop.last)
    shop.add(3)
    message = refusal(shop)
    assert "has a gap" in message and "Set until=backup" in message and "Choose a time" not in message
