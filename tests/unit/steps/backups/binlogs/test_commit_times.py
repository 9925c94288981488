"""Tests of the rules for commit times. Times are seconds, and commits are numbered from 1."""

from datetime import UTC, datetime, timedelta

import pytest

from steps.backups.binlogs.archive.commit_times import Commit, Doubt, Snapshot, archive_end, decisive_pieces, find_stop
from steps.backups.binlogs.archive.documents import Piece, Status
from steps.clients.mysql.gtid import Gtid, GtidSet

GROUP = "aaaaaaaa-aaaa-aaaa-aaaa-aaaaaaaaaaaa"
TARGET, NOW, FUTURE = 100, 1000, 9000


def at(seconds):
    return datetime(2026, 1, 1, tzinfo=UTC) + timedelta(seconds=seconds)


def first_gtids(count):
    return GtidSet.of(Gtid(GROUP, number + 1) for number in range(count))


def pieces_of(times, size=1):
    for start in range(0, len(times), size):
        own = times[start : start + size]
        known = first_gtids(start + len(own))
        yield Piece(
            number=start // size,
            known=known,
            gtids=known - first_gtids(start),
            newest=at(max(times[: start + size])),
            first_commit=at(min(own)),
            last_commit=at(max(own)),
            file="file",
        )


@pytest.mark.parametrize("piece_size", [1, 2, 3, 9])
@pytest.mark.parametrize(
    ("times", "in_backup", "expected"),
    [
        pytest.param([60, 70, 100, 110, 120], 0, 4, id="in order"),
        pytest.param([60, 70], 0, None, id="all before"),
        pytest.param([110, 120, 130], 0, 1, id="all after"),
        pytest.param([99, 97, 101, 99, 102], 0, 3, id="concurrent commits"),
        pytest.param([10, FUTURE, 20, 90, 110], 3, 5, id="future in the backup"),
        pytest.param([10, FUTURE, 110, 120, 130], 2, 3, id="future ends the backup"),
        pytest.param([10, FUTURE], 2, None, id="idle after the backup"),
        pytest.param([10, 95, 20, 60, 110], 3, 5, id="false time has passed"),
        pytest.param([60, 110, FUTURE, 120], 0, 2, id="future after the target"),
        pytest.param([60, 5, 70, 110], 0, 4, id="backdated before the target"),
        pytest.param([60, 500, 501, 70, 80, 90, 110], 0, (2, 6), id="jump over the target"),
        pytest.param([60, 500, 501, 110], 0, (2, 2), id="jump next to the target"),
        pytest.param([60, FUTURE], 0, (2, 2), id="ahead of the archiver"),
        pytest.param([10, 500, 510, 520], 2, (3, 3), id="clock stays ahead"),
        pytest.param([80, 90, 60, 61, 62, 110], 0, (3, 5), id="backdated next to the target"),
        pytest.param([10, 20], 1, (2, 2), id="dated before a backup that lacks it"),
        pytest.param([90, 110, 120, 130, 95, 105], 0, (2, 5), id="target occurs twice"),
    ],
)
def test_stop_or_doubtful_commits(times, in_backup, expected, piece_size):
    before = Snapshot(gtids=first_gtids(in_backup), earliest=at(50), latest=at(51))
    whole = Snapshot(gtids=first_gtids(len(times)), latest=at(NOW))
    pieces = decisive_pieces(pieces_of(times, piece_size), at(TARGET), before)
    commits = [Commit(gtid, at(times[gtid.number - 1])) for piece in pieces for gtid in piece.gtids]
    stop = find_stop(commits, at(TARGET), before, [whole])
    if isinstance(stop, Doubt):
        assert (stop.first.gtid.number, stop.last.gtid.number) == expected
    else:
        assert (stop and stop.gtid.number) == expected


def test_few_files_of_an_orderly_archive_are_read():
    assert [piece.number for piece in decisive_pieces(pieces_of(range(150)), at(TARGET), Snapshot())] == [100, 101, 149]


@pytest.mark.parametrize(
    ("times", "recorded", "expected"),
    [
        pytest.param([10, 20], 99, 99, id="idle"),
        pytest.param([10, 102], 102, 102, id="small difference of the clocks"),
        pytest.param([10, 20, 200], 99, 200, id="piece after the status"),
        pytest.param([10, 20, FUTURE], 99, 99, id="future piece after the status"),
        pytest.param([500, 20], 99, 99, id="false time has passed"),
        pytest.param([FUTURE, 20], FUTURE, 20, id="status of 0.7.0"),
        pytest.param([10, FUTURE], FUTURE, 100, id="only false times"),
        pytest.param([FUTURE, 20], None, 20, id="no status"),
    ],
)
def test_archive_end(times, recorded, expected):
    status = recorded and Status(written=at(100), piece=1, complete_until=at(recorded), max_lag_seconds=10)
    *_, last = pieces_of(times)
    assert archive_end(last, status, at(0), at(NOW)) == at(expected)
