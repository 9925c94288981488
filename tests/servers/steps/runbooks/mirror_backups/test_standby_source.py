"""Tests of what a standby reads from an archive or its mirror."""

import re
import uuid
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

import pytest

from steps.backups.binlogs.archive.documents import Fork, Gap, Piece
from steps.backups.binlogs.archive.layout import Archive
from steps.clients.s3.bucket import Bucket
from steps.cluster.model.resource import Cluster
from steps.cluster.model.standby_role import ANNOTATION, Role
from steps.cluster.state.follower import Successor
from steps.core.errors import Refused
from steps.orchestration.standby.records import Kind, Record, follows, new_standby_id, read_records
from steps.orchestration.standby.source import Source
from steps.runbooks.create_standby.options import StandbyOptions
from steps.runbooks.create_standby.start import find_start
from steps.runbooks.promote_standby.forced import ForcedPromotion
from steps.runbooks.promote_standby.options import PromoteOptions
from tests.help.s3.pieces import GeneratedArchive
from tests.help.waiting import eventually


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


@pytest.mark.slow
@pytest.mark.parametrize("days", [30, -30])
def test_delay_of_a_misdated_commit_counts_from_its_upload(site, days):
    made = site.made.add().add(clock_error=timedelta(days=days))
    assert source_of(site).goal(made.gtids(0), delay_seconds=3600).gtids == made.gtids(0, 1)
    assert source_of(site).complete_until(made.gtids(0, 1)) <= datetime.now(UTC)
    source = source_of(site)
    eventually(lambda: source.goal(made.gtids(0), delay_seconds=1).gtids == made.last.known)


@pytest.mark.slow
@pytest.mark.parametrize(("applied", "later", "expected"), [(0, 1, [1, 3]), (2, 1, [3]), (0, 0, [1, 3])])
def test_promotion_to_an_uncertain_time_advises_reachable_targets(site, applied, later, expected):
    made = site.made.add().add(clock_error=timedelta(days=30)).add()
    until = made.now.isoformat()
    made.add(later)

    def reached(name, value):
        options = PromoteOptions(namespace="tiphys", workflow="run", cluster="shop", **{name.replace("-", "_"): value})
        return ForcedPromotion(options)._goal(source_of(site), made.gtids(0, applied))[0].gtids

    with pytest.raises(Refused, match="out of order") as refusal:
        reached("until", until)
    targets = [re.search(r"-p (until|before-gtid)=(\S+)", each.manual).groups() for each in refusal.value.advice]
    assert [reached(*each) for each in targets] == [made.gtids(0, number) for number in expected]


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
    assert "forked" in goal.obstacle and goal.gtids == made.last.known
    assert source_of(site).goal(made.gtids(0, 1), delay_seconds=2 * 86400).gtids == made.gtids(0, 1)


@pytest.mark.slow
def test_demotion_for_another_standby_counts_until_the_source_takes_the_writes_again(site):
    made = site.made.add()
    history, began = made.archive.history.name, made.created.timestamp()

    def successor_after(record):
        record.store(site.source)
        return source_of(site).other_successor("own")

    demotion = Record(kind=Kind.DEMOTION, standby_id="ab", history=history, gtids=str(made.last.known), time=began)
    assert not successor_after(replace(demotion, history="tiphys/shop/earlier", time=began - 1))
    assert successor_after(demotion) == Successor(standby_id="ab", since=began)
    assert not source_of(site).other_successor("ab")
    assert not successor_after(replace(demotion, kind=Kind.REVOCATION))
    assert successor_after(replace(demotion, time=began + 1))
    promotion = replace(demotion, kind=Kind.PROMOTION, history="west/shop/1", time=began + 2)
    made.add()
    assert successor_after(promotion) == Successor(standby_id="ab", since=began + 1, cluster="west/shop")
    made.group = str(uuid.uuid4())
    made.add()
    assert source_of(site).other_successor("own").is_followed
    assert not successor_after(replace(promotion, standby_id="cd", history=history))


@pytest.mark.slow
def test_skip_that_only_the_base_records_is_found(site):
    made = site.made.add(8)
    assert not source_of(site).out_of_order(made.gtids(0, 3))
    assert not source_of(site).out_of_order(made.gtids(0, 9))
    assert source_of(site).out_of_order(made.gtids(0, 3) | made.gtids(7)) == made.gtids(7)
    site.source.put(made.archive.manifest_key(5), b"{")
    assert not source_of(site).out_of_order(made.gtids(0, 3))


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


@pytest.mark.variation
@pytest.mark.parametrize("direction", ["from_bucket"])
def test_standby_keeps_its_bucket_if_only_the_delay_is_given(site):
    location = {"from-bucket": site.parameters["from_bucket"]}
    role = Role(uid="u", phase="standby", history=site.made.archive.history.name, location=location)
    standby = Cluster(metadata={"name": "shop", "uid": "u", "annotations": {ANNOTATION: role.stored()}})
    options = StandbyOptions(namespace="tiphys", cluster="shop", from_cluster="shop", delay="2h")
    start = find_start(SimpleNamespace(find_cluster=lambda _: standby), options)
    assert start.role == replace(role, delay_seconds=7200)


@pytest.mark.variation
def test_standby_starts_from_an_older_backup_only_if_the_archive_reaches_the_damaged_one(site, kube):
    def start(**values):
        return find_start(
            kube, StandbyOptions(namespace="tiphys", **{"cluster": "new", "from_cluster": "shop"} | values)
        )

    older, damaged = site.back_up(), site.back_up()
    site.source.delete(f"backups/{damaged}/rows.zst")
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("steps.runbooks.create_standby.start.cipher_of", lambda *_: None)
        assert start().backup == older
        site.source.put(f"backups/shop-{datetime.now(UTC) + timedelta(days=1):%Y%m%d-%H%M%S}/tiphys.json", b"{")
        with pytest.raises(Refused, match="cannot be read") as refusal:
            start()
        assert start(backup=refusal.value.advice[-1].parameters["backup"]).backup == older
