"""Tests of the evidence that a member has applied a transaction twice."""

from datetime import UTC, datetime

import pytest

from steps.clients.mysql.binlog.recent_commits import Commit
from steps.clients.mysql.gtid import Gtid
from steps.cluster.state.divergence import compare

GROUP = "aaaaaaaa-aaaa-aaaa-aaaa-aaaaaaaaaaaa"


@pytest.mark.parametrize(
    ("first", "second", "shifted"),
    [("1234", "1223", ["b"]), ("1223", "1234", ["a"]), ("1234", "1294", []), ("122", "122", [])],
)
def test_member_that_repeats_a_commit_is_shifted(first, second, shifted):
    def commits(times):
        return {Gtid(GROUP, n): Commit(datetime.fromtimestamp(int(at), UTC), True) for n, at in enumerate(times, 1)}

    assert compare({"a": commits(first), "b": commits(second)}, {}, {}, GROUP).shifted == shifted
