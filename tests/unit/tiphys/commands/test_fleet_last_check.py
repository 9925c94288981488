"""Tests of taking the facts about backups from the outputs of health checks."""

import json
from datetime import UTC, datetime, timedelta

import pytest

from steps.orchestration.inspection.outputs import BACKUP_UNKNOWN, KEYS, NO_BACKUP
from tests.help.tiphys.fleet import finished_run
from tiphys.fleet.last_check import add_last_check
from tiphys.fleet.row import Row
from tiphys.fleet.table import lines

NOW = datetime(2026, 5, 10, tzinfo=UTC)
TIMES = ("backup-timestamp", "verified", "verification-failed")


def ago(hours):
    return int(NOW.timestamp()) - hours * 3600


def check(hours, *times, cluster="shop"):
    entry = {"cluster": cluster, **dict(zip(TIMES, map(str, times), strict=False))}
    assert entry.keys() <= set(KEYS)
    return finished_run("check-cluster", {"cluster-metrics": json.dumps([entry])}, at=NOW - timedelta(hours=hours))


def row_of(*runs):
    row = Row("orders", "shop", runs=runs)
    add_last_check(row, {"metadata": {"name": "shop", "creationTimestamp": "2026-05-09T00:00:00Z"}}, NOW)
    return row


@pytest.mark.parametrize(
    ("times", "cells"),
    [
        ((ago(5), ago(4), ago(9)), "5h PASS 4h"),
        ((ago(5), ago(9), ago(4)), "5h FAIL 4h"),
        ((ago(5), ago(4), ago(4)), "5h FAIL 4h"),
        ((ago(5),), "5h unknown"),
        ((NO_BACKUP,) * 3, "none none"),
        ((BACKUP_UNKNOWN,) * 3, "unknown unknown"),
    ],
)
def test_backup_and_verification(times, cells):
    table = lines([row_of(check(1, *times))], [], NOW, with_namespace=False)
    assert table[1].split()[3:-2] == cells.split()


def test_newest_check_with_metrics_of_the_cluster_is_used():
    crashed = finished_run("check-cluster", {"cluster-metrics": ""}, at=NOW)
    row = row_of(check(4, ago(9)), check(3, ago(5)), check(1, ago(2), cluster="other"), crashed)
    assert row.backup.at == NOW - timedelta(hours=5)
    assert "the check 3h ago" in row.notes[0]


def test_check_of_an_earlier_cluster_with_the_name_is_ignored():
    assert row_of(check(30, ago(31))) == Row("orders", "shop")
