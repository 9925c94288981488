"""Tests of check-cluster's findings about the binlog archive."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from steps.backups.binlogs.archive.documents import Fork, Gap
from steps.backups.status.backups import BackupStatus
from steps.backups.status.binlog_checks import Archiving, judge_archiving
from steps.backups.status.binlogs import BinlogStatus
from steps.clients.mysql.gtid import GtidSet
from steps.cluster.health.finding import CRITICAL, OK, WARNING

SECOND, NOW = timedelta(seconds=1), datetime.now(UTC)
PROTECTED = BackupStatus(backups=True, production=True, age=timedelta(days=9), cluster="", namespace="")
FORK = Fork(after=NOW, found=NOW, reason="the primary has lost transactions")
CURRENT = BinlogStatus(
    history="h", lag=4 * SECOND, silence=SECOND, max_lag=10 * SECOND, backup="b", clock_warning="", transactions=0
)


def problems(archiving, **protection):
    findings = judge_archiving(archiving, replace(PROTECTED, **protection))
    return {finding.check: finding.severity for finding in findings if finding.severity != OK}


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({}, {}),
        ({"lag": 200 * SECOND}, {"binlogs": WARNING}),
        ({"lag": 200 * SECOND, "max_lag": 600 * SECOND}, {}),
        ({"lag": 4000 * SECOND}, {"binlogs": CRITICAL}),
        ({"problem": "corrupt"}, {"binlogs": WARNING}),
        ({"backup": ""}, {"binlog backup": WARNING}),
        ({"open_gaps": (Gap(GtidSet(), NOW, NOW),)}, {"binlog gap": CRITICAL}),
        ({"fork": FORK, "backup": ""}, {"binlog fork": CRITICAL}),
        ({"fork": FORK}, {}),
        ({"clock_warning": "a commit is dated 2099"}, {"binlog times": WARNING}),
    ],
)
def test_each_problem_has_its_finding(changes, expected):
    assert problems(Archiving(True, replace(CURRENT, **changes))) == expected


def test_backups_without_binlogs_stay_healthy():
    (hint,) = judge_archiving(Archiving(), PROTECTED)
    assert hint.severity == OK and "binlogs=on" in hint.seen


def test_archiving_without_backups_is_a_retention_warning():
    assert problems(Archiving(True, CURRENT), backups=False) == {"binlog retention": WARNING}


def test_only_a_new_cluster_may_lack_its_archive():
    assert problems(Archiving(True), age=SECOND) == {}
    assert problems(Archiving(True)) == problems(Archiving(True, error="denied"), age=SECOND) == {"binlogs": WARNING}


def test_fork_is_reported_for_an_hour_or_until_a_backup_follows():
    forked, later = replace(CURRENT, fork=FORK), NOW + timedelta(hours=2)
    assert forked.has_forked(NOW) and replace(forked, backup="").has_forked(later)
    assert not forked.has_forked(later) and not replace(CURRENT, backup="").has_forked(NOW)
