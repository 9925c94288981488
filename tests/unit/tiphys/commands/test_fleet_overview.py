"""Tests of the health column and the layout of `tiphys clusters`."""

from datetime import UTC, datetime, timedelta

import pytest

from steps.backups.binlogs.archive.spans import Span
from tests.help.tiphys.fleet import finished_run
from tiphys.fleet.row import Result, Row
from tiphys.fleet.runs import health_of
from tiphys.fleet.table import lines

NOW = datetime(2026, 3, 1, 12, tzinfo=UTC)


@pytest.mark.parametrize(
    ("checks", "operator", "expected"),
    [
        ({30: "db=ok"}, ("ONLINE", 3), ("ok", 30)),
        ({90: "db=critical", 30: "db-2=critical db=warning"}, ("ONLINE", 3), ("warning", 30)),
        ({90: "db=critical", 30: ""}, ("ONLINE", 3), ("critical", 90)),
        ({200: "db=ok"}, ("ONLINE", 3), ("unknown", 200)),
        # A health check that predates the cluster is ignored, because it was for a deleted cluster of the same name.
        ({2000: "db=ok"}, ("ONLINE", 3), ("unknown", None)),
        ({}, ("ONLINE", 3), ("unknown", None)),
        ({30: "db=ok"}, ("NO_QUORUM", 1), ("critical", 0)),
        ({30: "db=ok"}, ("ONLINE_PARTIAL", 2), ("warning", 0)),
        ({30: "db=ok"}, ("ONLINE_PARTIAL", 3), ("ok", 30)),
    ],
)
def test_health_is_the_last_check_unless_it_is_old_or_the_operator_reports_worse(checks, operator, expected):
    cluster = {
        "metadata": {"name": "db", "namespace": "shop", "creationTimestamp": "2026-03-01T00:00:00Z"},
        "spec": {"instances": 3},
        "status": {"cluster": {"status": operator[0], "onlineInstances": operator[1]}},
    }
    runs = [
        finished_run("check-all-clusters-once", {"clusters": text}, at=NOW - timedelta(minutes=minutes))
        for minutes, text in checks.items()
    ]
    health, note = health_of(cluster, runs, NOW, may_read_bucket=True)
    assert (health.outcome, health.at and (NOW - health.at) // timedelta(minutes=1)) == expected
    assert bool(note) == (health.outcome != "ok")


def test_longest_names_and_values_fit_80_columns_without_truncation():
    at = NOW - timedelta(minutes=119)
    values = (Result("critical", at), Result("", at), Result("INVALID", at), Span(at, at), Result("ABORTED", at))
    rows = [Row("n" * 50, "c" * 28, *values, notes=["word " * 40]), Row("shop", "db", *values)]
    table = lines(rows, [], NOW, with_namespace=True)
    assert max(map(len, table)) <= 80
    assert table[1] == f"{'n' * 50}/{'c' * 28}"
    assert table[0].index("HEALTH") == table[2].index("critical") == table[3].index("critical")
