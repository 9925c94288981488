"""Tests that an obstacle to a move keeps its cure."""

from steps.migration.blocker import Blocker
from steps.migration.obstacle import Obstacle, cures


def test_refusal_is_a_string_that_keeps_its_cure():
    refusal = Obstacle.on_source("it needs X509", "DO 1")
    assert refusal == "it needs X509: run on the source: DO 1"
    assert [each.manual for each in cures([refusal])] == ["Run on the source:\nDO 1;"]


def test_same_blocker_on_several_members_counts_once():
    assert len({Blocker.of("it lacks f", "install it") for _ in range(3)}) == 1
