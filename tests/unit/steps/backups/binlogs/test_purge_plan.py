"""Tests of which binary log files may be purged, and of the advice for a volume that is filling up."""

from dataclasses import replace

import pytest

from steps.backups.purging.plan import LogFile, Reader, plan_member
from steps.backups.purging.survey import BinlogUsage, Server, archive_reader, cluster_set_readers
from steps.backups.purging.volume import parse_header
from steps.clients.mysql.connection import Credentials
from steps.clients.mysql.gtid import GtidSet
from steps.cluster.health.storage import judge_storage
from steps.cluster.state.cluster_set import ClusterSet
from steps.cluster.state.facts.values import Volume
from steps.orchestration.diagnosis.space import remedy

GIB, HOUR, DAY = 2**30, 3600, 86400


def gtids(ranges):
    return GtidSet.parse(f"aaaaaaaa-aaaa-aaaa-aaaa-aaaaaaaaaaaa:{ranges}")


FILES = [
    LogFile(f"log.{number}", GIB, hours * HOUR, gtids(f"1-{10 * number}"), 200)
    for number, hours in enumerate([72, 48, 2, 0], start=1)
]
"""The files contain the transactions 11-20, 21-30, 31-40 and the later ones."""


@pytest.mark.parametrize(
    ("position", "keep", "purged"),
    [
        ("1-40", 0, 3),
        ("1-39", 0, 2),
        ("1-30", 0, 2),
        ("1-29", 0, 1),
        ("1-14:16-50", 0, 0),
        ("11-40", 0, 3),
        ("1-50", DAY, 2),
        ("1-20", DAY, 1),
        ("1-50", 4 * DAY, 0),
    ],
)
def test_purge_stops_at_the_first_file_that_is_needed_or_recent(position, keep, purged):
    plan = plan_member(FILES, [Reader("ahead", gtids("1-99")), Reader("db-1", gtids(position))], keep)
    assert plan.purged == FILES[:purged] and plan.freed_bytes == purged * GIB
    assert plan.rotate == (purged == 3)


def test_every_reason_is_listed_with_its_size():
    plan = plan_member(FILES, [Reader("the archive", gtids("1-25"))], DAY)
    assert [(hold.size // GIB, hold.reason) for hold in plan.holds] == [
        (3, "the archive lacks 15 transactions in these files"),
        (2, "written in the last 24 h (parameter keep)"),
        (1, "the current file"),
    ]


def test_unknown_position_keeps_everything_unless_it_is_accepted():
    readers = [Reader("db-2", None, "does not respond", "unreachable")]
    assert not plan_member(FILES, readers, 0, ["cluster-set"]).purged
    assert plan_member(FILES, readers, 0, ["unreachable"]).purged == FILES[:3]


@pytest.mark.parametrize(("archived", "purged"), [(None, 0), (gtids("1-51"), 0), (gtids("1-50"), 3)])
def test_missing_or_forked_archive_keeps_everything(archived, purged):
    reader = archive_reader(archived, [gtids("1-45"), gtids("1-50")])
    assert len(plan_member(FILES, [reader], 0, ["unreachable", "cluster-set"]).purged) == purged


@pytest.mark.parametrize(
    ("role", "clusters", "held"),
    [("none", 0, False), ("primary", 1, False), ("primary", 2, True), ("replica", 2, False), ("replica", 3, True)],
)
def test_other_replica_clusters_are_readers(role, clusters, held):
    assert bool(cluster_set_readers([ClusterSet(), ClusterSet(role, "main", clusters)])) == held


@pytest.mark.parametrize("head", [b"", b"\xfebin", b"\xfebin" + bytes(100), b"\xfdbin" + bytes(600)])
def test_damaged_or_encrypted_header_is_not_guessed(head):
    assert parse_header(head) is None


def advice(volume, *readers, files=FILES):
    state = BinlogUsage([Server("db-0", "", Credentials("root", ""), files=files)], readers)
    (finding,) = [
        each
        for each in judge_storage([replace(volume, remedy=remedy("db", volume, state, namespace=""))])
        if "%" in each.seen
    ][:1]
    return finding.run


def disk(used, size):
    return Volume("db-0", disk_bytes=size * GIB, used_bytes=used * GIB)


def test_advice_is_to_purge_if_that_is_enough():
    assert "full. Purging frees 2.0 GiB. `tiphys submit purge-binlogs -p cluster=db --wait`" in advice(disk(9, 10))


def test_advice_offers_both_if_the_last_day_must_go():
    text = advice(disk(19, 20))
    assert "frees 4.0 GiB" in text and text.index("-p keep=0 ") < text.index("-p storage=32Gi ")


def test_advice_is_to_resize_if_a_reader_holds_the_files():
    assert advice(disk(9, 10), Reader("the archive", gtids("1-20"))).startswith(
        "The volume of db-0 is 90% full, and "
        "purging frees only 1.0 GiB (3.0 GiB must be kept: the archive lacks 20 transactions in these files). "
        "`tiphys submit resize-storage -p cluster=db -p storage=15Gi --wait`"
    )


def test_advice_for_a_full_claim_uses_the_claim_size():
    volume = Volume("db-0", "data", claimed_bytes=10 * GIB, stored_bytes=9 * GIB)
    assert advice(volume, files=()).endswith("-p storage=15Gi --wait`")
