"""Tests of what a standby reads from an archive or its mirror."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from steps.backups.binlogs.archive.documents import Fork, Gap, Piece
from steps.backups.binlogs.archive.layout import Archive
from steps.clients.s3.bucket import Bucket
from steps.orchestration._standby.records import Kind, Record, follows, new_standby_id, read_records
from steps.orchestration._standby.source import Source
from tests.help.s3.pieces import GeneratedArchive


def source_of(site):
    return Source(site.source, site.made.archive.history.name)


def test_mirror_copies_a_demotion_and_its_revocation(site):
    history = site.made.archive.history.name
    standby_id = new_standby_id(f"{history}.7")
    assert follows(standby_id, history) and not follows(standby_id, f"{history}1")
    first = Record(kind=Kind.DEMOTION, standby_id=standby_id, history=history, gtids="", time=1, events=[["a", "b"]])
    site.back_up()
    for record, valid in [(first, [1]), (replace(first, kind=Kind.REVOCATION), []), (replace(first, time=2), [2])]:
        record.store(site.source)
        site.mirror()
        assert read_records(site.copy, "tiphys/shop", standby_id) == [replace(first, time=each) for each in valid]


def test_goal_ends_at_the_delay_and_before_a_gap(site):
    made = site.made
    made.interval = timedelta(hours=1)
    made.add(5)
    gap = Gap(made.gtids(6), made.last.newest, made.last.newest)
    made.last = Piece(number=6, known=made.gtids(0, 6), newest=made.last.newest, gaps=(gap,))
    made.archive.append(made.last)
    made.add(2)
    delayed = source_of(site).goal(made.gtids(0), delay_seconds=int(20.5 * 3600))
    assert (delayed.gtids, delayed.obstacle) == (made.gtids(0, 3), "")
    stopped = source_of(site).goal(made.gtids(0))
    assert stopped.gtids == made.gtids(0, 5) and str(gap.gtids) in stopped.obstacle
    assert source_of(site).goal(made.gtids(0, 6)).gtids == made.gtids(0, 8)


def test_pruning_a_new_history_and_a_fork_are_obstacles(site):
    made = site.made.add(3)
    made.archive.save_start(2)
    assert "pruned" in source_of(site).goal(made.gtids(0)).obstacle
    assert not source_of(site).goal(made.gtids(0, 1)).obstacle
    GeneratedArchive(site.source, cluster="shop", days=0)
    assert "new history" in source_of(site).goal(made.gtids(0, 1)).obstacle
    fork = Fork(after=made.created, found=datetime.now(UTC), reason="")
    Archive(site.source, replace(made.archive.history, ended_by=fork)).save_history()
    goal = source_of(site).goal(made.gtids(0, 1))
    assert "forked" in goal.obstacle and not goal.gtids


@pytest.mark.variation
def test_requests_for_a_new_piece_do_not_grow_with_the_archive(site):
    counts = []
    for pieces in (3, 150):
        position = site.made.add(pieces).last.known
        source = Source(Bucket.from_environment(), site.made.archive.history.name)
        source.first_missing(position)
        site.made.add()
        site.proxy.requests.clear()
        source.look_for_pieces()
        assert source.goal(position).number == source.first_missing(position) == site.made.last.number
        counts.append(len(site.proxy.requests))
        source.bucket.close()
    assert counts == [2, 2]
