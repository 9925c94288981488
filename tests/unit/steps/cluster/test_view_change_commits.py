"""Tests of view changes in MySQL 8.0.33, which members log under the same GTID but with different commit times."""

from datetime import UTC, datetime

import pytest

from steps.clients.mysql.binlog.events import GTID, HEADER, BinlogReader, Event, Transaction
from steps.clients.mysql.binlog.recent_commits import _commit
from steps.clients.mysql.gtid import Gtid
from steps.cluster.state.divergence import compare

VIEW_CHANGE, WRITE_ROWS = 37, 30


@pytest.mark.parametrize(("event_type", "differences"), [(VIEW_CHANGE, 0), (WRITE_ROWS, 1)])
def test_different_commit_times_are_a_difference_except_for_view_changes(event_type, differences):
    gtid, commits = Gtid("group", 3), {}
    for pod, microsecond in (("demo-0", 539893), ("demo-1", 540208)):
        events = (Event(HEADER.pack(0, kind, 1, 0, 0, 0) + bytes(60)) for kind in (GTID, event_type))
        transaction = Transaction(gtid, datetime(2026, 1, 1, microsecond=microsecond, tzinfo=UTC), 0, events)
        commits[pod] = {gtid: _commit(transaction, BinlogReader(bytes))}
    assert len(compare(commits, {}, {}, "group").differences) == differences
