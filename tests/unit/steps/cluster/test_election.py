"""Tests of the rule for choosing the next primary."""

import pytest

from steps.cluster.operations.election import choose_primary
from steps.cluster.state.topology import Member

MEMBERS = [Member(pod, pod, 3306, "ONLINE", "SECONDARY", "9.7.4", pod) for pod in ("db-10", "db-2", "db-3")]


@pytest.mark.parametrize(
    ("weights", "queued", "expected"),
    [
        pytest.param({}, {}, "db-2", id="lowest ordinal"),
        pytest.param({}, {"db-2": 5, "db-10": 1}, "db-3", id="shortest queue before ordinal"),
        pytest.param({"db-3": 51}, {"db-3": 100}, "db-3", id="weight before a short queue"),
        pytest.param({"db-2": 49}, {}, "db-3", id="unknown weight counts as 50"),
        pytest.param({"db-3": 90}, {"db-3": 101}, "db-2", id="caught up before weight"),
        pytest.param({"db-3": 90}, {"db-2": 900, "db-3": 800, "db-10": 700}, "db-10", id="none caught up"),
    ],
)
def test_candidates_rank_by_backlog_weight_queue_and_ordinal(
    weights: dict[str, int], queued: dict[str, int], expected: str
) -> None:
    chosen = choose_primary(MEMBERS, weights, queued)
    assert chosen is not None and chosen.pod == expected


def test_no_candidates_gives_none() -> None:
    assert choose_primary([], {}, {}) is None
