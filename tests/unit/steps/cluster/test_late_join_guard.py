"""Tests of when the join guard writes while a member is recovering."""

import pytest

from steps.cluster.model.handle import ClusterHandle
from steps.cluster.operations import join_guard

GROUP = "8a94f357-aab4-11df-86ab-c80aa9420000"


@pytest.mark.parametrize(
    ("polls", "writes"),
    [
        pytest.param([(1, None), (1, "a")], [0], id="in time"),
        pytest.param([(1, "a"), (1, "a"), (1, None)], [2], id="started late"),
        pytest.param([(1, None), (1, None), (2, "a"), (2, None)], [0, 3], id="polled late"),
        pytest.param([(1, None), (1, "a"), (2, "a")], [0, 2], id="second join during a long recovery"),
    ],
)
def test_guard_does_not_write_while_a_member_that_it_missed_recovers(monkeypatch, polls, writes):
    """Each poll has the number of tagged transactions, and the recovering members."""
    rows = [[(f"{GROUP}:1-9:mysqlsh:1-{tagged}", GROUP, 0, 2, recovering)] for tagged, recovering in polls]
    written = []

    def query(connection, sql):
        if sql == join_guard.STATEMENT:
            written.append(len(polls) - len(rows) - 1)
        elif sql == join_guard.LAST_CERTIFIED_SQL:
            return [(f"{GROUP}:mysqlsh:1",)]
        return rows.pop(0) if "gtid_executed" in sql and rows else []

    monkeypatch.setattr(join_guard, "query", query)
    monkeypatch.setattr(join_guard, "POLL_SECONDS", 0)
    join_guard._Guard(ClusterHandle(None, "db"))._watch(None, has_majority=True)
    assert written == writes
