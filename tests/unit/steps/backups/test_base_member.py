"""Tests of the choice of the member for a new base."""

import pytest

from steps.cluster.state.topology import Member
from steps.runbooks.backup.job import least_likely_primary


@pytest.mark.parametrize(
    ("ids", "weights", "queues", "expected"),
    [
        ("ab", {}, {"b": 5}, "b"),
        ("ba", {}, {}, "a"),
        ("dcba", {}, {}, "c"),
        ("ab", {"db-0": 10}, {}, "a"),
        ("ab", {}, {"b": 500}, "a"),
        ("a", {}, {"a": 500}, ""),
        ("", {}, {}, ""),
    ],
)
def test_base_avoids_the_next_primary(ids, weights, queues, expected):
    members = [Member(uuid, "", 3306, "ONLINE", "SECONDARY", "9.7.4", f"db-{n}", "") for n, uuid in enumerate(ids)]
    assert least_likely_primary(members, weights, dict.fromkeys(ids, 0) | queues) == expected
